# The lab on Docker Desktop or any other engine (docs/hosting.md). In this directory:
#   docker compose up --build --detach
#   docker compose logs --follow lab      shows JupyterLab's address, with a new token at every start
name: labkit

# A container does not start if one of its ports is busy, so sidecars publish those of the course.
x-relay: &relay
  image: ${LABKIT_IMAGE:-labkit-lab}
  pull_policy: never
  entrypoint: [python, -m, labkit.host.network.port_relay]
  # It enters the network namespace of the lab's process 1.
  pid: service:lab
  privileged: true
  user: root
x-started: &started
  condition: service_started
  restart: true

services:
  lab:
    image: ${LABKIT_IMAGE:-labkit-lab}
    build:
      context: ..
      dockerfile: binder/Dockerfile
      args:
        KERNEL: none
    command: [jupyter, lab, --ip=0.0.0.0, "--port=${LABKIT_PORT:-8888}"]
    environment:
      LABKIT_TRUSTED_COURSE: ${LABKIT_TRUSTED_COURSE:-}
    # The lab creates namespaces, mounts and cgroups. This makes it root on the engine's machine.
    privileged: true
    user: root
    # The lab waits up to 90 seconds for its own containers to stop.
    stop_grace_period: 2m
    ports:
      - "127.0.0.1:${LABKIT_PORT:-8888}:${LABKIT_PORT:-8888}"
    volumes:
      - home:/home/student
      - type: bind
        source: ${LABKIT_FOLDER:-~/labkit-course}
        target: /mnt/course
        bind:
          create_host_path: true
      # An engine on Linux creates a missing folder as root. It then gets this file's owner.
      - ./compose.yaml:/mnt/owner:ro
  # Compose stops starting services at the first error, so the port most often busy comes last.
  spare-ports:
    <<: *relay
    command: ["18000", "18019"]
    ports: ["127.0.0.1:18000-18019:18000-18019"]
    depends_on: {lab: *started}
  port-8000:
    <<: *relay
    command: ["8000"]
    ports: ["127.0.0.1:8000:8000"]
    depends_on: {lab: *started, spare-ports: *started}
  port-8080:
    <<: *relay
    command: ["8080"]
    ports: ["127.0.0.1:8080:8080"]
    depends_on: {lab: *started, port-8000: *started}

volumes:
  home:
