services:
  web:
    extends:
      file: common/services.yml
      service: app
    ports: ["8000:8000"]
    environment:
      ROLE: web
  worker:
    extends: web
    ports: !reset []
    command: work
    environment: {ROLE: worker}
    cpus: 0.5
