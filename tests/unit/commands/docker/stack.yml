services:
  api:
    image: busybox:latest
    entrypoint: ["sh", "-c"]
    command: ["sleep 1d"]
    environment: {A: one, B: "", C: null, D: "${HOME}"}
    hostname: "{{.Task.Slot}}"
    labels: {x: "y"}
    user: "0"
    working_dir: /tmp
    stop_grace_period: 200ms
    stop_signal: SIGTERM
    tty: true
    stdin_open: true
    read_only: true
    init: true
    cap_add: [NET_ADMIN]
    cap_drop: [MKNOD]
    sysctls: {net.core.somaxconn: 1024}
    ulimits: {nofile: 1024, nproc: {soft: 10000, hard: 20000}}
    dns: 10.0.0.9
    dns_search: [a.example]
    extra_hosts: ["db2:10.1.1.1"]
    healthcheck: {test: ["CMD", "true"], interval: 2s, timeout: 1s, retries: 2, start_period: 1s}
    logging: {driver: json-file, options: {max-size: 1m}}
    configs: [conf, {source: conf, target: /etc/conf, mode: 0440}]
    volumes: ["data:/data", "/tmp:/host:ro", {type: tmpfs, target: /t, tmpfs: {size: 1048576}}, "/anon"]
    networks: {back: {aliases: [papi]}, front: null}
    ports: ["28087:80", "6379", {target: 90, published: 28090, protocol: udp, mode: host}]
    deploy:
      replicas: 2
      labels: {tier: middle}
      placement: {constraints: [node.role == manager], preferences: [{spread: node.labels.zone}], max_replicas_per_node: 4}
      resources: {limits: {cpus: "0.50", memory: 32M, pids: 100}, reservations: {cpus: "0.01", memory: 8M}}
      update_config: {parallelism: 2, delay: 1s, order: start-first, failure_action: rollback, monitor: 2s, max_failure_ratio: 0.1}
      rollback_config: {parallelism: 0}
      restart_policy: {condition: on-failure, delay: 1s, max_attempts: 3, window: 10s}
networks:
  back: {driver_opts: {x: "y"}, labels: {n: m}, ipam: {config: [{subnet: 10.66.0.0/24}]}}
  front: {name: realname, attachable: true}
volumes: {data: {labels: {v: w}}}
configs: {conf: {file: conf, labels: {c: d}}}
