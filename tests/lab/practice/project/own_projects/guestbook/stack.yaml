services:
  app:
    image: guestbook:1
    ports: ["8000:80"]
    healthcheck: {test: [CMD, php, -r, 'exit(fsockopen("localhost", 80) ? 0 : 1);'], interval: 3s}
    deploy: {replicas: 2, update_config: {order: start-first}}
  db:
    image: mariadb:11
    environment: {MARIADB_ROOT_PASSWORD: example, MARIADB_DATABASE: guestbook}
    volumes: ["data:/var/lib/mysql"]
volumes:
  data:
