apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: audit
  namespace: storefront
  annotations:
    kubernetes.io/description: Required by the security team. Add policies for what you need.
spec:
  podSelector: {}
  policyTypes: [Egress]
