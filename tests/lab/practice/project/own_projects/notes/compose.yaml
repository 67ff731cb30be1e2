services:
  web:
    build: .
    image: notes:1
    ports: ["8000"]
    restart: on-failure
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://localhost:8000/ready')"]
    depends_on: {redis: {condition: service_healthy}}
  worker:
    image: notes:1
    command: python notes.py worker
  redis:
    image: redis:8
    command: [--appendonly, "yes"]
    healthcheck: {test: redis-cli -e ping, interval: 1s, retries: 60}
    volumes: ["data:/data"]
volumes:
  data:
