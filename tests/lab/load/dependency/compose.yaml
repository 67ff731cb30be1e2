name: memos
services:
  web:
    image: memos:1
    ports: ["127.0.0.1::8080"]  # the engine chooses the port
    environment: {WEAKNESS: "${WEAKNESS:-}"}
    restart: unless-stopped
    depends_on:
      migrate: {condition: service_completed_successfully}
  migrate:
    image: memos:1
    command: [python, -S, /memos.py, migrate]
    depends_on:
      db: {condition: service_healthy}
  db:
    image: store:1
    command: [python, -S, /memos.py, db]
    restart: unless-stopped
    volumes: [data:/data]
    healthcheck: {test: test -e /data/memos -o -e /data/renamed, interval: 1s}
volumes:
  data:
