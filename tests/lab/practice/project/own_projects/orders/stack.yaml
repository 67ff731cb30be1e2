services:
  proxy:
    image: nginx:1.28
    ports: ["8080:80"]
    configs: [{source: proxy, target: /etc/nginx/conf.d/default.conf}]
  api:
    image: orders:1
    environment: {PGHOST: db, PGUSER: postgres, PGPASSWORD: example, TOKEN: example-token}
    healthcheck:
      test: [CMD, node, -e, "fetch('http://127.0.0.1:3000/ready').then(r => process.exit(+!r.ok))"]
      interval: 3s
      start_period: 60s
    deploy: {replicas: 2, update_config: {order: start-first}}
  db:
    image: postgres:17
    environment: {POSTGRES_PASSWORD: example}
    configs: [{source: schema, target: /docker-entrypoint-initdb.d/schema.sql}]
    volumes: ["data:/var/lib/postgresql/data"]
configs:
  proxy: {file: default.conf}
  schema: {file: schema.sql}
volumes:
  data:
