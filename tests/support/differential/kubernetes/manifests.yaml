# Valid objects, which cases.py mutates. The first word of a name selects its namespace if that is
# `baseline` or `restricted`.
- apiVersion: v1
  kind: Pod
  metadata: {name: container, labels: {app: web}, annotations: {a.test/note: x}, finalizers: [a.test/hold]}
  spec:
    restartPolicy: OnFailure
    initContainers:
    - {name: init, image: busybox, command: ["true"]}
    - {name: side, image: "busybox:1", restartPolicy: Always, startupProbe: {grpc: {port: 9000}}}
    containers:
    - name: web
      image: nginx:1.27
      imagePullPolicy: Always
      terminationMessagePolicy: FallbackToLogsOnError
      ports: [{name: http, containerPort: 80, hostPort: 8080, protocol: TCP}]
      env:
      - {name: A, value: a}
      - {name: B, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}}
      - {name: C, valueFrom: {secretKeyRef: {name: s, key: k}}}
      - {name: D, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
      envFrom: [{prefix: P_, configMapRef: {name: c}}]
      resources: {requests: {cpu: 100m, memory: 16Mi}, limits: {cpu: "1", memory: 32Mi}}
      livenessProbe: {httpGet: {path: /, port: http, scheme: HTTP, httpHeaders: [{name: X-A, value: b}]}, periodSeconds: 5, terminationGracePeriodSeconds: 3}
      readinessProbe: {tcpSocket: {port: 80}, successThreshold: 2}
      lifecycle: {postStart: {exec: {command: [date]}}, preStop: {sleep: {seconds: 5}}}
      securityContext: {runAsUser: 1000, capabilities: {add: [NET_ADMIN]}, seccompProfile: {type: Localhost, localhostProfile: a.json}}
- apiVersion: v1
  kind: Pod
  metadata: {name: volumes}
  spec:
    containers:
    - name: c
      image: busybox
      volumeMounts: [{name: a, mountPath: /a, subPath: x, mountPropagation: None}, {name: b, mountPath: /b, subPathExpr: $(A)}]
    volumes:
    - {name: a, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
    - {name: b, configMap: {name: c, defaultMode: 256, items: [{key: k, path: p, mode: 256}]}}
    - {name: c, secret: {secretName: s}}
    - {name: d, hostPath: {path: /data, type: Directory}}
    - {name: e, persistentVolumeClaim: {claimName: c}}
    - {name: f, downwardAPI: {items: [{path: l, fieldRef: {fieldPath: metadata.labels}}, {path: m, resourceFieldRef: {containerName: c, resource: limits.cpu}}]}}
    - {name: g, projected: {sources: [{secret: {name: s}}, {serviceAccountToken: {path: t, expirationSeconds: 3600}}]}}
    - {name: h, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}
    - {name: i, nfs: {server: nfs.test, path: /export}}
- apiVersion: v1
  kind: Pod
  metadata: {name: placement}
  spec:
    containers: [&container {name: c, image: busybox}]
    nodeSelector: {disk: ssd}
    hostname: a
    subdomain: b
    activeDeadlineSeconds: 60
    terminationGracePeriodSeconds: 5
    priorityClassName: system-node-critical
    os: {name: linux}
    dnsPolicy: None
    dnsConfig: {nameservers: [192.0.2.53], searches: [a.test], options: [{name: ndots, value: "2"}]}
    hostAliases: [{ip: 192.0.2.1, hostnames: [a.test]}]
    readinessGates: [{conditionType: a.test/ready}]
    schedulingGates: [{name: a.test/wait}]
    securityContext: {fsGroup: 2000, supplementalGroups: [3000], fsGroupChangePolicy: Always, sysctls: [{name: kernel.shm_rmid_forced, value: "1"}]}
    tolerations: [{key: a, operator: Equal, value: b, effect: NoExecute, tolerationSeconds: 5}]
    topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, minDomains: 2, nodeTaintsPolicy: Honor, labelSelector: &selector {matchLabels: {app: web}}}]
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In, values: [b]}]}]}
        preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: a, operator: Exists}]}}]
      podAntiAffinity:
        preferredDuringSchedulingIgnoredDuringExecution: [{weight: 5, podAffinityTerm: {topologyKey: zone, namespaces: [a], labelSelector: *selector}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: restricted-good}
  spec:
    securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
    containers:
    - {name: c, image: busybox, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}}}
- apiVersion: v1
  kind: Pod
  metadata: {name: baseline-good}
  spec:
    hostPID: false
    securityContext: {seLinuxOptions: {type: container_t}, appArmorProfile: {type: RuntimeDefault}, sysctls: [{name: net.ipv4.tcp_syncookies, value: "1"}]}
    containers: [{name: c, image: busybox, securityContext: {privileged: false, capabilities: {add: [CHOWN]}}}]
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: restricted-bad}
  spec:
    selector: *selector
    template: &bad
      metadata: {labels: {app: web}}
      spec:
        hostNetwork: true
        hostIPC: true
        securityContext: {runAsUser: 0, seLinuxOptions: {user: u, role: r, type: t}, seccompProfile: {type: Unconfined}, sysctls: [{name: vm.swappiness, value: "1"}]}
        initContainers: [{name: i, image: busybox, securityContext: {runAsNonRoot: false, appArmorProfile: {type: Unconfined}}}]
        containers: [{name: c, image: busybox, ports: [{containerPort: 80, hostPort: 80}], securityContext: {privileged: true, capabilities: {add: [SYS_ADMIN, CHOWN]}}}]
        volumes: [{name: h, hostPath: {path: /}}]
- {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: baseline-bad}, spec: {selector: *selector, template: *bad}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: a}
  spec:
    replicas: 2
    minReadySeconds: 1
    revisionHistoryLimit: 3
    progressDeadlineSeconds: 60
    selector: {matchLabels: {app: web}, matchExpressions: [{key: tier, operator: NotIn, values: [db]}]}
    strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 25%}}
    template: &template {metadata: {labels: {app: web}, annotations: {a: b}}, spec: {restartPolicy: Always, containers: [*container]}}
- {apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: a}, spec: {replicas: 1, selector: *selector, template: *template}}
- {apiVersion: v1, kind: ReplicationController, metadata: {name: a}, spec: {replicas: 1, selector: {app: web}, template: *template}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: a}
  spec:
    serviceName: a
    podManagementPolicy: Parallel
    ordinals: {start: 1}
    updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
    selector: *selector
    template: *template
    volumeClaimTemplates: [{metadata: {name: data}, spec: &claim {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
- {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: a}, spec: {updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 2}}, selector: *selector, template: *template}}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: a}
  spec:
    completionMode: Indexed
    completions: 4
    parallelism: 2
    backoffLimitPerIndex: 1
    maxFailedIndexes: 2
    activeDeadlineSeconds: 60
    ttlSecondsAfterFinished: 60
    podReplacementPolicy: Failed
    successPolicy: {rules: [{succeededIndexes: 0-2, succeededCount: 2}]}
    podFailurePolicy:
      rules:
      - {action: FailIndex, onExitCodes: {containerName: c, operator: In, values: [1, 42]}}
      - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
    template: &once {spec: {restartPolicy: Never, containers: [*container]}}
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: a}
  spec: {schedule: "*/5 * * * *", timeZone: Europe/Berlin, concurrencyPolicy: Forbid, startingDeadlineSeconds: 10, failedJobsHistoryLimit: 2, jobTemplate: {spec: {backoffLimit: 2, template: *once}}}
- apiVersion: v1
  kind: Service
  metadata: {name: balanced}
  spec:
    type: LoadBalancer
    selector: {app: web}
    externalIPs: [192.0.2.1]
    externalTrafficPolicy: Cluster
    internalTrafficPolicy: Local
    sessionAffinity: ClientIP
    sessionAffinityConfig: {clientIP: {timeoutSeconds: 60}}
    loadBalancerSourceRanges: [192.0.2.0/24]
    ports: [{name: http, port: 80, targetPort: http, protocol: TCP, appProtocol: http}, {name: dns, port: 53, targetPort: 5353, protocol: UDP}]
- {apiVersion: v1, kind: Service, metadata: {name: node}, spec: {type: NodePort, ipFamilyPolicy: SingleStack, ipFamilies: [IPv4], ports: [{port: 80, nodePort: 30080}]}}
- {apiVersion: v1, kind: Service, metadata: {name: class}, spec: {type: LoadBalancer, loadBalancerClass: a.test/b, allocateLoadBalancerNodePorts: false, ports: [{port: 80}]}}
- {apiVersion: batch/v1, kind: Job, metadata: {name: manual}, spec: {manualSelector: true, selector: *selector, template: {metadata: {labels: {app: web}}, spec: {restartPolicy: Never, containers: [*container]}}}}
- {apiVersion: v1, kind: Service, metadata: {name: headless}, spec: {clusterIP: None, selector: {app: web}, ports: [{port: 80}]}}
- {apiVersion: v1, kind: Service, metadata: {name: alias}, spec: {type: ExternalName, externalName: db.a.test}}
- {apiVersion: v1, kind: Endpoints, metadata: {name: a}, subsets: [{addresses: [{ip: 192.0.2.3, hostname: h}], ports: [{name: a, port: 80, protocol: TCP}]}]}
- {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: a}, addressType: IPv4, endpoints: [{addresses: [192.0.2.3]}], ports: [{name: a, port: 80, protocol: TCP}]}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: a}
  spec:
    ingressClassName: nginx
    defaultBackend: {service: {name: a, port: {name: http}}}
    tls: [{hosts: [a.test], secretName: s}]
    rules: [{host: a.test, http: {paths: [{path: /a, pathType: Prefix, backend: {service: {name: a, port: {number: 80}}}}]}}]
- {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: a}, spec: {controller: a.test/ingress}}
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata: {name: a}
  spec:
    podSelector: *selector
    policyTypes: [Ingress, Egress]
    ingress: [{from: [{namespaceSelector: *selector, podSelector: *selector}], ports: [{port: http, protocol: TCP}]}]
    egress: [{to: [{ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.0/28]}}], ports: [{port: 80, endPort: 90}]}]
- {apiVersion: v1, kind: ConfigMap, metadata: {name: a}, immutable: true, data: {a: b}, binaryData: {c: YQ==}}
- {apiVersion: v1, kind: Secret, metadata: {name: basic}, type: kubernetes.io/basic-auth, stringData: {username: ann}}
- {apiVersion: v1, kind: Secret, metadata: {name: pull}, type: kubernetes.io/dockerconfigjson, data: {.dockerconfigjson: e30=}}
- {apiVersion: v1, kind: Secret, metadata: {name: token, annotations: {kubernetes.io/service-account.name: a}}, type: kubernetes.io/service-account-token}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: a}, automountServiceAccountToken: false, imagePullSecrets: [{name: s}]}
- {apiVersion: v1, kind: Namespace, metadata: {name: a, labels: {pod-security.kubernetes.io/enforce: baseline, pod-security.kubernetes.io/enforce-version: v1.30}}}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a}, spec: {storageClassName: fast, volumeMode: Filesystem, selector: *selector, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: local}
  spec:
    capacity: {storage: 1Gi}
    accessModes: [ReadWriteOnce]
    storageClassName: fast
    volumeMode: Filesystem
    persistentVolumeReclaimPolicy: Retain
    local: {path: /data}
    nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In, values: [b]}]}]}}
- {apiVersion: v1, kind: PersistentVolume, metadata: {name: host}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany], hostPath: {path: /data, type: DirectoryOrCreate}}}
- {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: a}, provisioner: a.test/disk, reclaimPolicy: Retain, volumeBindingMode: WaitForFirstConsumer, allowVolumeExpansion: true}
- {apiVersion: v1, kind: ResourceQuota, metadata: {name: a}, spec: {hard: {pods: "2", requests.cpu: "1"}, scopes: [NotTerminating], scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [a]}]}}}
- {apiVersion: v1, kind: LimitRange, metadata: {name: a}, spec: {limits: [{type: Container, min: {cpu: 100m}, max: {cpu: "2"}, default: {cpu: "1"}, defaultRequest: {cpu: 500m}}]}}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: a}
  spec:
    scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}
    minReplicas: 2
    maxReplicas: 5
    metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}]
    behavior: {scaleDown: {stabilizationWindowSeconds: 60, selectPolicy: Min, policies: [{type: Pods, value: 1, periodSeconds: 30}]}}
- {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: a}, spec: {minAvailable: 50%, selector: *selector, unhealthyPodEvictionPolicy: AlwaysAllow}}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: a}, value: 1000, preemptionPolicy: Never}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: a}, rules: [{apiGroups: [""], resources: [pods], resourceNames: [a], verbs: [get]}]}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: a}, aggregationRule: {clusterRoleSelectors: [*selector]}, rules: [{nonResourceURLs: [/healthz], verbs: [get]}]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: a}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: a}
  subjects: [{kind: ServiceAccount, name: a, namespace: b}, {kind: User, name: ann}]
- {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: a}, spec: {holderIdentity: a, leaseDurationSeconds: 15, leaseTransitions: 1}}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: books.a.test}
  spec:
    group: a.test
    scope: Namespaced
    names: {plural: books, singular: book, kind: Book, shortNames: [bk]}
    versions:
    - name: v1
      served: true
      storage: true
      additionalPrinterColumns: [{name: Pages, type: integer, jsonPath: .spec.pages}]
      subresources: {scale: {specReplicasPath: .spec.pages, statusReplicasPath: .status.pages}}
      schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {pages: {type: integer, minimum: 1}}}}}}
- apiVersion: v1
  kind: Pod
  metadata: {name: sized}
  spec:
    hostUsers: false
    resources: {limits: {cpu: "2", memory: 1Gi}, requests: {cpu: "1"}}
    containers:
    - name: c
      image: busybox
      env: [{name: "1 a", value: b}]
      resources: {limits: {memory: 64Mi}, requests: {cpu: 100m}}
      resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
