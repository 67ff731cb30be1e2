apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: {{ .Values.replicas }}
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  selector:
    matchLabels:
      app: web
  template:
    metadata:
      labels:
        app: web
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: web
          image: {{ .Values.image | quote }}
          env:
            - name: REDIS_HOST
              value: redis
            - name: GREETING
              value: {{ .Values.greeting | quote }}
          resources:
            requests:
              cpu: 50m
              memory: 32Mi
            limits:
              memory: 256Mi
          startupProbe:  # a release that cannot reach Redis never becomes ready
            httpGet:
              path: /healthz
              port: 5000
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 60
          readinessProbe:  # not /healthz: without Redis, every Pod would leave the Service at once
            tcpSocket:
              port: 5000
            periodSeconds: 2
          livenessProbe:
            tcpSocket:
              port: 5000
          lifecycle:
            preStop:
              exec:
                command: [sleep, "5"]
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector:
    app: web
  ports:
    - port: 80
      targetPort: 5000
