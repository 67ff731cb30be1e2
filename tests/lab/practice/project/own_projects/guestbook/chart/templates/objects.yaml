apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      automountServiceAccountToken: false
      securityContext: {{ include "pod" 999 }}
      containers:
        - name: db
          image: mariadb:11
          securityContext: {{ include "container" . }}
          envFrom: [{secretRef: {name: db}}]
          env: [{name: MARIADB_DATABASE, value: guestbook}]
          ports: [{name: sql, containerPort: 3306}]
          readinessProbe: {tcpSocket: {port: sql}, periodSeconds: 1, timeoutSeconds: 3}
          volumeMounts:
            - {name: data, mountPath: /var/lib/mysql}
            - {name: run, mountPath: /run/mysqld}
            - {name: tmp, mountPath: /tmp}
      volumes: [{name: run, emptyDir: {}}, {name: tmp, emptyDir: {}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 3306, targetPort: sql}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  replicas: {{ .Values.replicaCount }}
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      automountServiceAccountToken: false
      securityContext: {{ include "pod" 33 }}
      containers:
        - name: app
          image: {{ include "image" . }}
          securityContext: {{ include "container" . }}
          readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1, timeoutSeconds: 3}
          lifecycle: {preStop: {sleep: {seconds: 3}}}
          volumeMounts: [{name: run, mountPath: /var/run/apache2}, {name: tmp, mountPath: /tmp}]
      volumes: [{name: run, emptyDir: {}}, {name: tmp, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: guestbook}
spec: {selector: {app: app}, ports: [{port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge}
spec: {gatewayClassName: nginx, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: guestbook}
spec: {parentRefs: [{name: edge}], hostnames: ["*.guests.example"], rules: [{backendRefs: [{name: guestbook, port: 80}]}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress: [{from: [{podSelector: {matchLabels: {app: app}}}], ports: [{port: sql}]}]
