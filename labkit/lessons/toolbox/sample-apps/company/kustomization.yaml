resources: [cluster.yaml]
configMapGenerator:
  - name: code
    namespace: storefront
    files: [poll.py]
