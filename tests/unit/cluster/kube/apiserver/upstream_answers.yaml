# Each case sets one field of a base manifest. Its answer is the errors or warnings of
# kube-apiserver for a dry run, with `...` where the server prints a Go struct.
bases:
  pod: {apiVersion: v1, kind: Pod, spec: {containers: [&c {name: c, image: busybox}]}}
  deployment: {apiVersion: apps/v1, kind: Deployment, spec: &set {selector: {matchLabels: {a: b}}, template: &t {metadata: {labels: {a: b}}, spec: {containers: [*c]}}}}
  statefulset: {apiVersion: apps/v1, kind: StatefulSet, spec: *set}
  daemonset: {apiVersion: apps/v1, kind: DaemonSet, spec: *set}
  rc: {apiVersion: v1, kind: ReplicationController, spec: {template: *t}}
  podtemplate: {apiVersion: v1, kind: PodTemplate, template: *t}
  job: {apiVersion: batch/v1, kind: Job, spec: &job {template: {spec: {restartPolicy: Never, containers: [*c]}}}}
  cronjob: {apiVersion: batch/v1, kind: CronJob, spec: {schedule: "0 1 * * *", jobTemplate: {spec: *job}}}
  hpa: {apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}}}
  limits: {apiVersion: v1, kind: LimitRange}
  quota: {apiVersion: v1, kind: ResourceQuota}
  claim: {apiVersion: v1, kind: PersistentVolumeClaim, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
  ingress: {apiVersion: networking.k8s.io/v1, kind: Ingress, spec: {defaultBackend: {service: {name: a, port: {number: 80}}}}}
  binding: {apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, roleRef: {kind: Role, name: a}}
  webhook: {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration}
  priority: {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass}
  lease: {apiVersion: coordination.k8s.io/v1, kind: Lease}
  crd: {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: cats.a.test}, spec: {group: a.test, scope: Namespaced, names: {plural: cats, kind: Cat}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}
  book: {apiVersion: a.test/v1, kind: Book, spec: {title: x}}
definition:
  apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: books.a.test}
  spec:
    group: a.test
    scope: Namespaced
    names: {plural: books, kind: Book}
    versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [title]
              properties:
                title: {type: string, minLength: 1, maxLength: 5, pattern: "^[a-z]*$"}
                pages: {type: integer, minimum: 0, exclusiveMinimum: true, maximum: 100, multipleOf: 2}
                cover: {type: string, enum: [hard, soft]}
                note: {type: string, nullable: true}
                port: {x-kubernetes-int-or-string: true}
                date: {type: string, format: date-time}
                tags: {type: array, maxItems: 2, items: {type: string}, x-kubernetes-list-type: set}
                parts: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name], items: {type: object, required: [name], properties: {name: {type: string}}}}
                prices: {type: object, maxProperties: 1, additionalProperties: {type: number}}
                source: {type: object, properties: {a: {type: string}, b: {type: string}}, oneOf: [{required: [a]}, {required: [b]}]}
    - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {title: {type: integer}, isbn: {type: string}}}}}}}
    - {name: v1beta1, served: true, storage: false, deprecated: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
cases:
- change: [pod, spec.containers.0.resources, {limits: {memory: 128m}}]
  answer:
  - 'Warning: spec.containers[0].resources.limits[memory]: fractional byte value "128m" is invalid, must be an integer'
  - 'Warning: spec.containers[0].resources.requests[memory]: fractional byte value "128m" is invalid, must be an integer'
- change: [deployment, spec.template.spec.containers.0.resources, {requests: {memory: 128m, cpu: 100m}}]
  answer:
  - 'Warning: spec.template.spec.containers[0].resources.requests[memory]: fractional byte value "128m" is invalid, must be an integer'
- change: [cronjob, spec.jobTemplate.spec.template.spec.containers.0.env, [{name: A}, {name: A}]]
  answer:
  - 'Warning: spec.jobTemplate.spec.template.spec.containers[0].env[1]: hides previous definition of "A", which may be dropped when using apply'
- change: [pod, spec.containers.0.ports, [{containerPort: 80}, {containerPort: 80}]]
  answer:
  - 'Warning: spec.containers[0].ports[1]: duplicate port definition with spec.containers[0].ports[0]'
- change: [pod, spec.nodeSelector, {beta.kubernetes.io/os: linux}]
  answer:
  - 'Warning: spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use "kubernetes.io/os" instead'
- change: [pod, spec.nodeSelector, {node-role.kubernetes.io/master: ""}]
  answer:
  - 'Warning: spec.nodeSelector[node-role.kubernetes.io/master]: use "node-role.kubernetes.io/control-plane" instead'
- change: [pod, spec.imagePullSecrets, [{name: a}, {name: a}, {}]]
  answer:
  - 'Warning: spec.imagePullSecrets[1].name: duplicate name "a"'
  - 'Warning: spec.imagePullSecrets[2].name: invalid empty name ""'
- change: [pod, spec.hostAliases, [{ip: 10.0.0.1, hostnames: [a]}, {ip: 10.0.0.1, hostnames: [b]}]]
  answer:
  - 'Warning: spec.hostAliases[1].ip: duplicate ip "10.0.0.1"'
- change: [pod, spec.topologySpreadConstraints, [{maxSkew: 1, topologyKey: a, whenUnsatisfiable: DoNotSchedule}]]
  answer:
  - 'Warning: spec.topologySpreadConstraints[0].labelSelector: a null labelSelector results in matching no pod'
- change: [pod, metadata.name, a.b]
  answer:
  - 'Warning: metadata.name: this is used in the Pod''s hostname, which can result in surprising behavior; a DNS label is recommended: [must not contain dots]'
- change: [deployment, metadata.name, a.b]
  answer:
  - 'Warning: metadata.name: this is used in Pod names and hostnames, which can result in surprising behavior; a DNS label is recommended: [must not contain dots]'
- change: [claim, spec.resources.requests.storage, 100m]
  answer:
  - 'Warning: spec.resources.requests[storage]: fractional byte value "100m" is invalid, must be an integer'
- change: [claim, spec.resources.requests.storage, "0"]
  answer:
  - 'spec.resources[storage]: Invalid value: "0": must be greater than zero'
- change: [ingress, metadata.annotations, {kubernetes.io/ingress.class: nginx}]
  answer:
  - 'Warning: annotation "kubernetes.io/ingress.class" is deprecated, please use ''spec.ingressClassName'' instead'
- change: [pod, spec.topologySpreadConstraints, [{maxSkew: 1, topologyKey: a, whenUnsatisfiable: DoNotSchedule, minDomains: 0, nodeTaintsPolicy: honor}]]
  answer:
  - 'spec.topologySpreadConstraints[0].minDomains: Invalid value: 0: must be greater than zero'
  - 'spec.topologySpreadConstraints[0].nodeTaintsPolicy: Unsupported value: "honor": supported values: "Honor", "Ignore"'
- change: [pod, spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution, [{topologyKey: "a b"}]]
  answer:
  - 'spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey: Invalid value: "a b": name part must consist of alphanumeric characters, ''-'', ''_'' or ''.'', and must start and end with an alphanumeric character (e.g. ''MyName'',  or ''my.name'',  or ''123-abc'', regex used for validation is ''([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]'')'
- change: [pod, spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms, [{matchExpressions: [{key: a, operator: in, values: [b]}]}]]
  answer:
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].operator: Invalid value: "in": not a valid selector operator'
- change: [pod, spec.containers.0.resources, {requests: {a.test/gpu: 1}}]
  answer:
  - 'spec.containers[0].resources.limits: Required value: Limit must be set for non overcommitable resources'
- change: [pod, spec.volumes, [{name: v, hostPath: {path: /a, type: directory}}]]
  answer:
  - 'spec.volumes[0].hostPath.type: Unsupported value: "directory": supported values: "", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket"'
- change: [pod, spec.securityContext, {runAsUser: -1, fsGroup: -1}]
  answer:
  - 'spec.securityContext.fsGroup: Invalid value: -1: must be between 0 and 2147483647, inclusive'
  - 'spec.securityContext.runAsUser: Invalid value: -1: must be between 0 and 2147483647, inclusive'
- change: [rc, spec.selector, {a: c}]
  answer:
  - 'spec.template.metadata.labels: Invalid value: {"a":"b"}: `selector` does not match template `labels`'
- change: [rc, spec.replicas, -1]
  answer:
  - 'spec.replicas: Invalid value: -1: must be greater than or equal to 0'
- change: [rc, spec.template, null]
  answer:
  - 'spec.selector: Required value'
  - 'spec.template: Required value'
- change: [rc, spec.template.spec.restartPolicy, Never]
  answer:
  - 'spec.template.spec.restartPolicy: Unsupported value: "Never": supported values: "Always"'
- change: [podtemplate, template.spec.containers, []]
  answer:
  - 'template.spec.containers: Required value'
- change: [job, spec.template.spec.restartPolicy, null]
  answer:
  - 'spec.template.spec.restartPolicy: Required value: valid values: "OnFailure", "Never"'
- change: [cronjob, spec.jobTemplate.spec.template.spec.restartPolicy, null]
  answer:
  - 'spec.jobTemplate.spec.template.spec.restartPolicy: Required value: valid values: "OnFailure", "Never"'
- change: [cronjob, metadata.name, a2345678901234567890123456789012345678901234567890123]
  answer:
  - 'metadata.name: Invalid value: "a2345678901234567890123456789012345678901234567890123": must be no more than 52 characters'
- change: [deployment, spec.template.spec.activeDeadlineSeconds, 5]
  answer:
  - 'spec.template.spec.activeDeadlineSeconds: Forbidden: activeDeadlineSeconds in ReplicaSet is not Supported'
- change: [deployment, spec.strategy.rollingUpdate, {maxUnavailable: 200%}]
  answer:
  - 'spec.strategy.rollingUpdate.maxUnavailable: Invalid value: ...: must not be greater than 100%'
- change: [statefulset, spec.podManagementPolicy, parallel]
  answer:
  - 'spec.podManagementPolicy: Invalid value: "parallel": must be ''OrderedReady'' or ''Parallel'''
- change: [statefulset, spec.updateStrategy, {type: OnDelete, rollingUpdate: {partition: 1}}]
  answer:
  - 'spec.updateStrategy.rollingUpdate: Invalid value: ...: only allowed for updateStrategy ''RollingUpdate'''
- change: [statefulset, spec.updateStrategy, {type: Recreate}]
  answer:
  - 'spec.updateStrategy: Invalid value: ...: must be ''RollingUpdate'' or ''OnDelete'''
- change: [daemonset, spec.updateStrategy, {type: Recreate}]
  answer:
  - 'spec.updateStrategy: Unsupported value: ...: supported values: "RollingUpdate", "OnDelete"'
- change: [daemonset, spec.updateStrategy.rollingUpdate, {maxSurge: 1}]
  answer:
  - 'spec.updateStrategy.rollingUpdate.maxSurge: Invalid value: ...: may not be set when maxUnavailable is non-zero'
- change: [daemonset, spec.updateStrategy.rollingUpdate, {maxUnavailable: 0}]
  answer:
  - 'spec.updateStrategy.rollingUpdate.maxUnavailable: Required value: cannot be 0 when maxSurge is 0'
- change: [daemonset, spec.updateStrategy.rollingUpdate, {maxUnavailable: 0, maxSurge: 1}]
  answer: []
- change: [hpa, spec.metrics, [{type: Resource, resource: {name: cpu, target: {type: utilization, averageUtilization: 5}}}]]
  answer:
  - 'spec.metrics[0].resource.target.type: Invalid value: "utilization": must be either Utilization, Value, or AverageValue'
- change: [hpa, spec.metrics, [{type: Resource, resource: {name: cpu, target: {averageUtilization: 5}}}]]
  answer:
  - 'spec.metrics[0].resource.target.type: Invalid value: "": must be either Utilization, Value, or AverageValue'
  - 'spec.metrics[0].resource.target.type: Required value: must specify a metric target type'
- change: [hpa, spec.metrics, [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 5, averageValue: 1}}}]]
  answer:
  - 'spec.metrics[0].resource.target.averageValue: Forbidden: may not set both a target raw value and a target utilization'
- change: [hpa, spec.metrics, [{type: ContainerResource, containerResource: {name: cpu, target: {type: Utilization, averageUtilization: 5}}}]]
  answer:
  - 'spec.metrics[0].containerResource.container: Required value: must specify a container'
- change: [hpa, spec.metrics, [{type: Pods, pods: {target: {type: AverageValue}}}]]
  answer:
  - 'spec.metrics[0].pods.metric.name: Required value: must specify a metric name'
  - 'spec.metrics[0].pods.target.averageValue: Required value: must specify a positive target averageValue'
- change: [hpa, spec.behavior.scaleDown, {stabilizationWindowSeconds: 4000, selectPolicy: max, policies: [{type: pods, value: 0, periodSeconds: 2000}]}]
  answer:
  - 'spec.behavior.scaleDown.policies[0].periodSeconds: Invalid value: 2000: must be less than or equal to 1800'
  - 'spec.behavior.scaleDown.policies[0].type: Unsupported value: "pods": supported values: "Percent", "Pods"'
  - 'spec.behavior.scaleDown.policies[0].value: Invalid value: 0: must be greater than zero'
  - 'spec.behavior.scaleDown.selectPolicy: Unsupported value: "max": supported values: "Disabled", "Max", "Min"'
  - 'spec.behavior.scaleDown.stabilizationWindowSeconds: Invalid value: 4000: must be less than or equal to 3600'
- change: [limits, spec.limits, [{type: Container, min: {cpu: 2}, max: {cpu: 1}}]]
  answer:
  - 'spec.limits[0].defaultRequest[cpu]: Invalid value: ...: min value 2 is greater than default request value 1'
  - 'spec.limits[0].default[cpu]: Invalid value: ...: min value 2 is greater than default value 1'
  - 'spec.limits[0].min[cpu]: Invalid value: ...: min value 2 is greater than max value 1'
- change: [limits, spec.limits, [{type: Container, default: {cpu: 1}, defaultRequest: {cpu: 2}}]]
  answer:
  - 'spec.limits[0].defaultRequest[cpu]: Invalid value: ...: default request value 2 is greater than default limit value 1'
- change: [limits, spec.limits, [{type: Container, default: {cpu: 2}, max: {cpu: 1}}]]
  answer:
  - 'spec.limits[0].defaultRequest[cpu]: Invalid value: ...: default request value 2 is greater than max value 1'
  - 'spec.limits[0].default[cpu]: Invalid value: ...: default value 2 is greater than max value 1'
- change: [limits, spec.limits, [{type: Pod, default: {cpu: 1}}, {type: Pod}]]
  answer:
  - 'spec.limits[0].default: Forbidden: may not be specified when `type` is ''Pod'''
  - 'spec.limits[1].type: Duplicate value: "Pod"'
- change: [limits, spec.limits, [{type: PersistentVolumeClaim}]]
  answer:
  - 'spec.limits[0].limits: Required value: either minimum or maximum storage value is required, but neither was provided'
- change: [limits, spec.limits, [{type: Container, maxLimitRequestRatio: {cpu: 500m}}]]
  answer:
  - 'spec.limits[0].maxLimitRequestRatio[cpu]: Invalid value: ...: ratio 500m is less than 1'
- change: [limits, spec.limits, [{type: Container, min: {cpu: 100m}, max: {cpu: 1}}]]
  answer: []
- change: [quota, spec.hard, {pods: 1500m}]
  answer:
  - 'spec.hard[pods]: Invalid value: ...: must be an integer'
- change: [quota, spec, {hard: {cpu: 1}, scopes: [BestEffort, NotBestEffort]}]
  answer:
  - 'spec.scopes: Invalid value: ...: conflicting scopes'
  - 'spec.scopes: Invalid value: ...: unsupported scope applied to resource'
- change: [binding, subjects, [{kind: ServiceAccount, name: a}]]
  answer: []
- change: [binding, subjects, [{kind: ServiceAccount, name: a, apiGroup: rbac.authorization.k8s.io}, {kind: User, name: a, apiGroup: v1}]]
  answer:
  - 'subjects[0].apiGroup: Unsupported value: "rbac.authorization.k8s.io": supported values: ""'
  - 'subjects[1].apiGroup: Unsupported value: "v1": supported values: "rbac.authorization.k8s.io"'
- change: [binding, roleRef.apiGroup, rbac.authorization.k8s.io/v1]
  answer:
  - 'roleRef.apiGroup: Unsupported value: "rbac.authorization.k8s.io/v1": supported values: "rbac.authorization.k8s.io"'
- change: [webhook, webhooks, [{name: a}]]
  answer:
  - 'webhooks[0].admissionReviewVersions: Required value: must specify one of v1, v1beta1'
  - 'webhooks[0].clientConfig: Required value: exactly one of url or service is required'
  - 'webhooks[0].name: Invalid value: "a": should be a domain with at least three segments separated by dots'
  - 'webhooks[0].sideEffects: Required value: must specify one of None, NoneOnDryRun'
- change: [priority, value, 2000000000]
  answer:
  - 'value: Forbidden: maximum allowed value of a user defined priority is 1000000000'
- change: [lease, spec.leaseDurationSeconds, 0]
  answer:
  - 'spec.leaseDurationSeconds: Invalid value: 0: must be greater than 0'
- change: [crd, metadata.finalizers, [cleanup]]
  answer: []
- change: [crd, spec.versions.0.schema.openAPIV3Schema, {properties: {a: {}, b: {type: array, items: {}}}}]
  answer:
  - 'spec.validation.openAPIV3Schema.properties[a].type: Required value: must not be empty for specified object fields'
  - 'spec.validation.openAPIV3Schema.properties[b].items.type: Required value: must not be empty for specified array items'
  - 'spec.validation.openAPIV3Schema.type: Required value: must not be empty at the root'
- change: [crd, spec.versions.0.schema.openAPIV3Schema.type, string]
  answer:
  - 'spec.validation.openAPIV3Schema.type: Invalid value: "string": must be object at the root'
- change: [crd, spec.versions.0.schema.openAPIV3Schema.properties, {a: {type: integer, default: x}}]
  answer:
  - 'spec.validation.openAPIV3Schema.properties[a].default: Invalid value: "string":  in body must be of type integer: "string"'
- change: [crd, spec.versions.0.schema.openAPIV3Schema.properties, {a: {type: array, items: {type: string}, uniqueItems: true}}]
  answer:
  - 'spec.validation.openAPIV3Schema.properties[a].uniqueItems: Forbidden: uniqueItems cannot be set to true since the runtime complexity becomes quadratic'
- change: [crd, spec.versions.0.schema.openAPIV3Schema.properties, {a: {type: object, properties: {b: {type: string}}, additionalProperties: false}}]
  answer:
  - 'spec.validation.openAPIV3Schema.properties[a].additionalProperties: Forbidden: additionalProperties and properties are mutual exclusive'
- change: [crd, spec.versions.0.schema.openAPIV3Schema.properties, {a: {type: object, patternProperties: {b: {type: string}}}}]
  answer:
  - 'spec.validation.openAPIV3Schema.properties[a].patternProperties: Forbidden: patternProperties is not supported'
- change: [crd, spec.versions.0.schema.openAPIV3Schema.properties, {a: {x-kubernetes-preserve-unknown-fields: true}}]
  answer: []
- change: [crd, spec.versions.0.additionalPrinterColumns, [{name: A, type: string, jsonPath: spec.a}]]
  answer:
  - 'spec.additionalPrinterColumns[0].JSONPath: Invalid value: "spec.a": must be a simple json path starting with .'
- change: [crd, spec.preserveUnknownFields, true]
  answer:
  - 'spec.preserveUnknownFields: Invalid value: true: cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead'
- change: [book, metadata.finalizers, [cleanup]]
  answer:
  - 'Warning: metadata.finalizers: "cleanup": prefer a domain-qualified finalizer name to avoid accidental conflicts with other finalizer writers'
- change: [book, spec.title, null]
  answer:
  - 'spec.title: Required value'
- change: [book, spec.title, ""]
  answer:
  - 'spec.title: Invalid value: "": spec.title in body should be at least 1 chars long'
- change: [book, spec.title, toolong]
  answer:
  - 'spec.title: Too long: may not be longer than 5'
- change: [book, spec.title, A]
  answer:
  - 'spec.title: Invalid value: "A": spec.title in body should match ''^[a-z]*$'''
- change: [book, spec.title, 1]
  answer:
  - 'spec.title: Invalid value: "integer": spec.title in body must be of type string: "integer"'
- change: [book, spec.pages, 0]
  answer:
  - 'spec.pages: Invalid value: 0: spec.pages in body should be greater than 0'
- change: [book, spec.pages, 102]
  answer:
  - 'spec.pages: Invalid value: 102: spec.pages in body should be less than or equal to 100'
- change: [book, spec.pages, 3]
  answer:
  - 'spec.pages: Invalid value: 3: spec.pages in body should be a multiple of 2'
- change: [book, spec.cover, paper]
  answer:
  - 'spec.cover: Unsupported value: "paper": supported values: "hard", "soft"'
- change: [book, spec, {title: x, note: null, cover: null, port: http, date: "2024-01-01T00:00:00Z"}]
  answer: []
- change: [book, spec.port, true]
  answer:
  - 'spec.port: Invalid value: "boolean": spec.port in body must be of type integer,string: "boolean"'
- change: [book, spec.date, today]
  answer:
  - 'spec.date: Invalid value: "today": spec.date in body must be of type date-time: "today"'
- change: [book, spec.tags, [a, b, c]]
  answer:
  - 'spec.tags: Too many: 3: must have at most 2 items'
- change: [book, spec.tags, [a, a]]
  answer:
  - 'spec.tags[1]: Duplicate value: "a"'
- change: [book, spec.parts, [{name: a}, {name: a}]]
  answer:
  - 'spec.parts[1]: Duplicate value: ...'
- change: [book, spec.prices, {a: x}]
  answer:
  - 'spec.prices.a: Invalid value: "string": spec.prices.a in body must be of type number: "string"'
- change: [book, spec.prices, {a: 1, b: 1.5}]
  answer:
  - 'spec.prices: Too many: 2: must have at most 1 items'
- change: [book, spec.source, {a: x, b: x}]
  answer:
  - '<nil>: Invalid value: "": "spec.source" must validate one and only one schema (oneOf). Found 2 valid alternatives'
- change: [book, spec.isbn, x]
  answer:
  - 'Warning: unknown field "spec.isbn"'
- change: [book, apiVersion, a.test/v2]
  answer:
  - 'spec.title: Invalid value: "string": spec.title in body must be of type integer: "string"'
- change: [book, apiVersion, a.test/v1beta1]
  answer:
  - 'Warning: a.test/v1beta1 Book is deprecated; use a.test/v2 Book'
