apiVersion: v1
kind: ServiceAccount
metadata:
  name: banner-operator
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: banner-operator
spec:
  selector:
    matchLabels:
      app: banner-operator
  template:
    metadata:
      labels:
        app: banner-operator
    spec:
      serviceAccountName: banner-operator
      securityContext:
        runAsUser: 1000
      volumes:
        - name: code
          configMap:
            name: banner-operator
      containers:
        - name: operator
          image: python:3.15-slim
          command: [python, -u, /code/banners.py]
          volumeMounts:
            - name: code
              mountPath: /code
