services:
  proxy:
    image: nginx:1.28
    ports: ["8080:80"]
    volumes: ["./default.conf:/etc/nginx/conf.d/default.conf"]
    depends_on: [api]
  api:
    build: .
    restart: unless-stopped
    environment: &database {PGHOST: db, PGUSER: postgres, PGPASSWORD: example, TOKEN: example-token}
    healthcheck:
      test: [CMD, node, -e, "fetch('http://127.0.0.1:3000/ready').then(r => process.exit(+!r.ok))"]
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    image: postgres:17
    command: [psql, -v, ON_ERROR_STOP=1, -f, /schema.sql]
    environment: *database
    volumes: ["./schema.sql:/schema.sql:ro"]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: postgres:17
    environment: {POSTGRES_PASSWORD: example}
    ports: ["127.0.0.1:5432:5432"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s, retries: 90}
    volumes: ["data:/var/lib/postgresql/data"]
volumes:
  data:
