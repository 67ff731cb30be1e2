x-app: &app
  build:
    context: .
    args:
      PYTHON_VERSION: "3.12"
      UID: ${UID:-1000}
  env_file: .env.dev
  volumes: [".:/srv/app"]
  depends_on: &needs
    db: {condition: service_healthy}
    redis: {condition: service_started}
services:
  web:
    <<: *app
    command: python manage.py runserver 0.0.0.0:8000
    ports: ["8000:8000"]
    tty: true
    stdin_open: true
  migrate:
    <<: *app
    command: python manage.py migrate
  worker:
    <<: *app
    command: ["celery", "-A", "shop", "worker", "-l", "info"]
    depends_on:
      <<: *needs
      migrate: {condition: service_completed_successfully}
    init: true
    stop_signal: SIGTERM
    deploy: {replicas: 2}
  db:
    image: postgres:16
    volumes: ["pg:/var/lib/postgresql/data"]
    env_file: [.env.dev]
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -U $$POSTGRES_USER"]
      interval: 3s
  redis: {image: "redis:7"}
volumes: {pg: }
