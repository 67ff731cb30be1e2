# The tools start only when they are asked for.
services:
  app: {image: app, depends_on: [db]}
  db: {image: postgres}
  adminer:
    image: adminer
    profiles: [debug]
    depends_on: [db]
    ports: [8080:8080]
  seed:
    image: app
    command: [rake, db:seed]
    profiles: [tools]
    depends_on:
      db: {condition: service_started, restart: true}
