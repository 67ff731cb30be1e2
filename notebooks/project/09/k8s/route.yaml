apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: poll
spec:
  gatewayClassName: nginx
  listeners:
    - name: http
      protocol: HTTP
      port: 80
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: poll
spec:
  parentRefs:
    - name: poll
  hostnames:
    - poll.test
  rules:
    - backendRefs:
        - name: web
          port: 80
