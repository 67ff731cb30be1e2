resources: [kubernetes.yaml, more.yaml]
images: [{name: orders, newName: registry.example/shop/orders, newTag: latest}]
patches:
  - target: {kind: Deployment|StatefulSet}
    patch: |
      - {op: add, path: /spec/template/spec/automountServiceAccountToken, value: false}
      - op: add
        path: /spec/template/spec/securityContext
        value: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
      - op: add
        path: /spec/template/spec/containers/0/securityContext
        value: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: db}
      spec:
        template:
          spec:
            volumes: [{name: run, emptyDir: {}}, {name: tmp, emptyDir: {}}]
            containers:
              - name: db
                env: [{name: PGDATA, value: /var/lib/postgresql/data/files}]
                volumeMounts: [{name: run, mountPath: /var/run/postgresql}, {name: tmp, mountPath: /tmp}]
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: proxy}
      spec:
        template:
          spec:
            volumes: [{name: run, emptyDir: {}}, {name: cache, emptyDir: {}}]
            containers:
              - name: proxy
                volumeMounts: [{name: run, mountPath: /run}, {name: cache, mountPath: /var/cache/nginx}]
