services:
  web:
    image: example/my_web_app:latest
    depends_on: [db, cache]
    ports: ["80:80", "443:443"]
    command: [serve]
    labels: {tier: front}
  db: {image: postgres:latest}
  cache: {image: redis:latest}
