# What differs on the machine of a developer.
services:
  web:
    build: .
    volumes: ['.:/code']
    ports: !override ["8883:80"]
    environment: {DEBUG: 'true'}
    labels: [debug=yes]
    depends_on:
      db: {condition: service_healthy}
  db:
    command: '-d'
    ports: [5432:5432]
    healthcheck: {test: pg_isready, interval: 2s}
  cache:
    ports: [6379:6379]
