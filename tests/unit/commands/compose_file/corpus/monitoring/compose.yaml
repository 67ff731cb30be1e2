services:
  prometheus:
    image: prom/prometheus
    command:
      - '--config.file=/etc/prometheus/prometheus.yml'
      - '--storage.tsdb.retention.time=15d'
    user: "65534:65534"
    volumes: [prometheus_data:/prometheus]
    extra_hosts: ["host.docker.internal:host-gateway"]
    stop_grace_period: 1m30s
  node-exporter:
    image: prom/node-exporter
    command: ['--path.rootfs=/host', '--collector.filesystem.mount-points-exclude=^/(sys|proc)($$|/)']
    network_mode: host
    pid: host
    volumes: ['/:/host:ro,rslave']
  cadvisor:
    image: gcr.io/cadvisor/cadvisor
    privileged: true
    devices: [/dev/kmsg]
    volumes:
      - /:/rootfs:ro
      - /var/run:/var/run:rw
      - /sys:/sys:ro
    ports: ["8080:8080"]
  grafana:
    image: grafana/grafana
    depends_on: [prometheus]
    ports: ["3000:3000"]
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana
      GF_USERS_ALLOW_SIGN_UP: false
    secrets: [grafana]
volumes: {prometheus_data: {}}
secrets: {grafana: {file: ./grafana.txt}}
