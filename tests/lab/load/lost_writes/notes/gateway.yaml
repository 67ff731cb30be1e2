apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: nginx
  listeners: [{name: http, protocol: HTTP, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: notes}
spec:
  parentRefs: [{name: edge}]
  hostnames: [notes.test]
  rules:
    - matches: [{path: {type: PathPrefix, value: /notes}}]
      backendRefs: [{name: web, port: 8000}]
