# Valid objects that test_kube_accepted_manifests.py mutates. They refer to each other by name.
- apiVersion: v1
  kind: Pod
  metadata: {name: web, labels: &labels {app: web}}
  spec:
    containers:
    - name: c
      image: busybox
      ports: [{name: http, containerPort: 80, hostPort: 8080, hostIP: 0.0.0.0}]
      resources: {limits: {cpu: 100m}}
      env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
    volumes: [{name: data, persistentVolumeClaim: {claimName: web}}, {name: config, configMap: {name: web}}]
    tolerations: [{key: a, operator: Exists}]
    topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {}}]
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
        - {topologyKey: kubernetes.io/hostname, labelSelector: {matchExpressions: [{key: app, operator: In, values: [db]}]}}
  status: {podIP: 10.128.1.200}
- apiVersion: v1
  kind: Service
  metadata: {name: web}
  spec: {type: LoadBalancer, selector: *labels, externalIPs: [192.0.2.1], ports: [{port: 80, targetPort: http}]}
  status: {loadBalancer: {ingress: [{ip: 192.0.2.2}]}}
- {apiVersion: v1, kind: Service, metadata: {name: external}, spec: {ports: [{port: 80}]}}
- apiVersion: v1
  kind: Endpoints
  metadata: {name: external}
  subsets: [{addresses: [{ip: 192.0.2.3}], ports: [{port: 80}]}]
- apiVersion: discovery.k8s.io/v1
  kind: EndpointSlice
  metadata: {name: external, labels: {kubernetes.io/service-name: external}}
  addressType: IPv4
  endpoints: [{addresses: [192.0.2.3]}]
  ports: [{port: 80}]
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata: {name: web}
  spec:
    podSelector: {}
    ingress:
    - ports: [{port: 80, endPort: 90}]
      from: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}, {podSelector: {matchLabels: *labels}}]
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: web}
  spec:
    tls: [{hosts: [web.test], secretName: web}]
    rules: [{host: web.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]
- apiVersion: v1
  kind: Node
  metadata: {name: extra}
  spec: {podCIDR: 10.244.9.0/24, taints: [{key: a, effect: NoSchedule}]}
  status: {addresses: [{type: InternalIP, address: 192.0.2.9}], capacity: {pods: 10}, conditions: [{type: Ready, status: "True"}]}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: books.example.test}
  spec:
    group: example.test
    scope: Namespaced
    names: {plural: books, kind: Book}
    versions:
    - name: v1
      served: true
      storage: true
      additionalPrinterColumns: [{name: Tags, type: string, jsonPath: .tags}]
      schema: {openAPIV3Schema: {type: object, properties: {tags: {type: array, items: {type: string}}}}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web}
  spec: &workload
    selector: {matchLabels: *labels}
    template: {metadata: {labels: *labels}, spec: {containers: &containers [{name: c, image: busybox}]}}
- {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {<<: *workload, serviceName: web}}
- {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: agent}, spec: *workload}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: once}
  spec: &job {template: {spec: {restartPolicy: Never, containers: *containers}}}
- {apiVersion: batch/v1, kind: CronJob, metadata: {name: daily}, spec: {schedule: 0 1 * * *, jobTemplate: {spec: *job}}}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: web}
  spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}
- {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web}, spec: {minAvailable: 1, selector: {matchLabels: *labels}}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: web}
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: web}
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Mi}, hostPath: {path: /data}}
- {apiVersion: v1, kind: ResourceQuota, metadata: {name: web}, spec: {hard: {pods: 20}}}
- {apiVersion: v1, kind: LimitRange, metadata: {name: web}, spec: {limits: [{type: Container, max: {cpu: 1}}]}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {a: b}}
- {apiVersion: v1, kind: Secret, metadata: {name: web}, stringData: {tls.crt: a, tls.key: b}}
- {apiVersion: v1, kind: Event, metadata: {name: web}, involvedObject: {kind: Pod, name: web}}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 10}
- {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: slow}, provisioner: example.test/slow}
- {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: web}, spec: {holderIdentity: a}}
