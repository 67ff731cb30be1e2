services:
  db:
    image: postgres:16-alpine
    environment: &database
      POSTGRES_DB: shop
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: shop
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -U shop -d shop"]
      interval: 1s
      retries: 60
  web:
    build: .
    command: sh -c "python manage.py migrate && python manage.py runserver 0.0.0.0:8000"
    environment: *database
    ports: ["8000"]
    depends_on:
      db:
        condition: service_healthy
volumes:
  data:
