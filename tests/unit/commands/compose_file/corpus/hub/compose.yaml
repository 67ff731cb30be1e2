# A notebook server for a class: what it spawns are siblings, not children.
services:
  hub:
    build:
      context: .
      additional_contexts: {shared: ../shared}
      secrets: [token]
      labels: {course: ops}
      shm_size: 64m
    image: ${REGISTRY-localhost}/hub
    ports: ["127.0.0.1:8000:8000"]
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
      - {type: volume, source: homes, target: /homes, volume: {subpath: users, nocopy: true}}
    environment: {DOCKER_NETWORK_NAME: "${COMPOSE_PROJECT_NAME}_default", TOKEN_FILE: /run/secrets/token}
    secrets: [token]
    userns_mode: host
    cgroup: private
    cgroup_parent: class
    runtime: runc
    gpus: all
    storage_opt: {size: 5G}
    oom_kill_disable: true
    uts: host
volumes:
  homes: {name: class_homes, labels: [keep=yes], driver_opts: {type: none, o: bind, device: ./homes}}
secrets:
  token: {environment: HUB_TOKEN}
