image: redis:8

auth:
  # A Secret in the release's namespace. Without one, every client may connect.
  existingSecret: ""
  # The key of the password in that Secret.
  existingSecretKey: redis-password

persistence:
  # Without a claim, the data is lost with the Pod.
  enabled: false
  size: 8Gi

# The container's requests and limits, as in a Pod.
resources: {}
