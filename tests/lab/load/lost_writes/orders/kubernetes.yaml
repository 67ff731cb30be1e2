apiVersion: v1
kind: ConfigMap
metadata: {name: files}
data:
  schema.sql: CREATE TABLE orders (id serial PRIMARY KEY, item text NOT NULL);
  default.conf: |
    server {
      listen 80;
      location = /ready { return 200; }
      location / { proxy_pass http://api:3000; proxy_connect_timeout 2s; }
    }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
        - name: db
          image: postgres:17
          env: [{name: POSTGRES_PASSWORD, value: example}]
          readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1, timeoutSeconds: 3}
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: files, mountPath: /docker-entrypoint-initdb.d/schema.sql, subPath: schema.sql}
      volumes:
        - {name: files, configMap: {name: files}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  replicas: 2
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: api}}
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: api
          image: orders:1
          env:
            - {name: PGHOST, value: db}
            - {name: PGUSER, value: postgres}
            - {name: PGPASSWORD, value: example}
            - {name: TOKEN, value: example-token}
          readinessProbe:
            httpGet: {path: /ready, port: 3000}
            periodSeconds: 1
            timeoutSeconds: 3
          lifecycle: {preStop: {sleep: {seconds: 3}}}
---
apiVersion: v1
kind: Service
metadata: {name: api}
spec: {selector: {app: api}, ports: [{port: 3000}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: proxy}
spec:
  replicas: 2
  selector: {matchLabels: {app: proxy}}
  template:
    metadata: {labels: {app: proxy}}
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: proxy}}
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: proxy
          image: nginx:1.28
          readinessProbe: {httpGet: {path: /ready, port: 80}, periodSeconds: 1, timeoutSeconds: 3}
          lifecycle: {preStop: {sleep: {seconds: 3}}}
          volumeMounts:
            - {name: files, mountPath: /etc/nginx/conf.d/default.conf, subPath: default.conf}
      volumes:
        - {name: files, configMap: {name: files}}
---
apiVersion: v1
kind: Service
metadata: {name: proxy}
spec: {type: NodePort, selector: {app: proxy}, ports: [{port: 80}]}
