services:
  prometheus:
    image: prom/prometheus:${PROM}
    volumes: ["./prometheus.yml:/etc/prometheus/prometheus.yml"]
