# The server. A release fills in its image.
apiVersion: v1
kind: Service
metadata:
  name: bookings
spec:
  selector:
    app: bookings
  ports:
    - port: 80
      targetPort: 3000
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: bookings
spec:
  replicas: 2
  selector:
    matchLabels:
      app: bookings
  template:
    metadata:
      labels:
        app: bookings
    spec:
      imagePullSecrets:
        - name: registry
      automountServiceAccountToken: false
      containers:
        - name: web
          image: __IMAGE__
          envFrom:
            - configMapRef:
                name: db
          env:
            - name: PGPASSWORD
              valueFrom:
                secretKeyRef:
                  name: db
                  key: password
          readinessProbe:
            httpGet:
              path: /
              port: 3000
            periodSeconds: 1  # short for the lab; the default is 10
            timeoutSeconds: 5
          lifecycle:
            preStop:
              sleep:
                seconds: 2  # short for the lab; use 5 or more
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
            readOnlyRootFilesystem: true
