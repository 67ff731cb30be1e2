services:
  queue:
    image: redis:7-alpine
  worker:
    build: .
    command: celery --app tasks worker --concurrency 1
    depends_on: [queue]
  web:
    build: .
    command: python tasks.py
    ports: ["8000"]
    depends_on: [worker]
