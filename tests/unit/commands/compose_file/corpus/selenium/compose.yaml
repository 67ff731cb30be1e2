x-node: &node
  shm_size: 2gb
  depends_on: [hub]
  environment: &events
    - SE_EVENT_BUS_HOST=hub
    - SE_EVENT_BUS_PUBLISH_PORT=4442
services:
  chrome: {<<: *node, image: "selenium/node-chrome:4", deploy: {replicas: 2}}
  firefox:
    <<: *node
    image: selenium/node-firefox:4
    platform: linux/amd64
    pull_policy: if_not_present
  hub:
    image: selenium/hub:4
    ports: ["4442-4444:4442-4444", "6900-6910:5900"]
    healthcheck: {disable: true}
