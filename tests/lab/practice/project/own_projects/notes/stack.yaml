services:
  web:
    image: notes:1
    ports: ["8000:8000"]
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://localhost:8000/ready')"]
      interval: 3s
      start_period: 60s
    deploy: {replicas: 2, update_config: {order: start-first}}
  worker:
    image: notes:1
    command: python notes.py worker
  redis:
    image: redis:8
    command: [--appendonly, "yes"]
    volumes: ["data:/data"]
volumes:
  data:
