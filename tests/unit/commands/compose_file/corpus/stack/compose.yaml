# Written for a swarm; compose takes from it what one host can do.
version: "3.9"
services:
  web:
    image: nginx
    ports:
      - {target: 80, published: 8080, protocol: tcp, mode: ingress}
    deploy:
      mode: replicated
      replicas: 3
      endpoint_mode: vip
      labels: [tier=front]
      placement:
        constraints: [node.role == worker]
        preferences: [{spread: node.labels.zone}]
        max_replicas_per_node: 2
      resources:
        limits: {cpus: '0.50', memory: 50M, pids: 100}
        reservations: {cpus: 0.25, memory: 20M}
      restart_policy: {condition: on-failure, delay: 5s, max_attempts: 3, window: 120s}
      update_config: {parallelism: 2, delay: 10s, order: start-first, failure_action: rollback}
      rollback_config: {parallelism: 0, max_failure_ratio: 0.1}
    configs:
      - source: site
        target: /etc/nginx/conf.d/site.conf
        mode: 0440
    secrets:
      - certificate
      - {source: key, target: /etc/key.pem, uid: '103', gid: '103', mode: 0400}
configs:
  site:
    content: |
      server { listen 80; server_name ${HOSTNAME:-localhost}; }
secrets:
  certificate: {file: ./cert.pem}
  key: {external: true, name: production_key}
