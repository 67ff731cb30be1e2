name: ignored
services:
  db:
    image: postgres:${PG:-15}
    volumes: ["./init:/docker-entrypoint-initdb.d:ro", "pg:/var/lib/postgresql/data"]
    networks: [backend]
volumes:
  pg:
networks:
  backend:
