services:
  base:
    build: ./app
    env_file: common.env
    logging: {driver: local}
  app:
    extends: {service: base}
    volumes: ["./shared:/shared"]
    environment: [DEBUG=true]
