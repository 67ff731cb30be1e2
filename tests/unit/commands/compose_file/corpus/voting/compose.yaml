# Five services on two networks: the result page cannot reach the queue.
version: "3.8"
services:
  vote:
    build:
      context: ./vote
      target: dev
    depends_on:
      redis:
        condition: service_healthy
    healthcheck:
      test: ["CMD", "curl", "-f", "http://localhost"]
      interval: 15s
      timeout: 5s
      retries: 3
      start_period: 10s
    volumes:
      - ./vote:/usr/local/app
    ports:
      - "8080:80"
    networks: [front-tier, back-tier]
  result:
    build: ./result
    entrypoint: nodemon --inspect=0.0.0.0 server.js
    depends_on:
      db: {condition: service_healthy}
    volumes:
      - ./result:/usr/local/app
    ports: ["8081:80", "127.0.0.1:9229:9229"]
    networks:
      - front-tier
      - back-tier
  worker:
    build: {context: ./worker}
    depends_on:
      redis: {condition: service_healthy}
      db: {condition: service_healthy}
    networks: [back-tier]
  redis:
    image: redis:alpine
    volumes: ["./healthchecks:/healthchecks"]
    healthcheck:
      test: /healthchecks/redis.sh
      interval: "5s"
    networks: [back-tier]
  db:
    image: postgres:15-alpine
    environment: {POSTGRES_USER: postgres, POSTGRES_PASSWORD: postgres}
    volumes:
      - "db-data:/var/lib/postgresql/data"
      - "./healthchecks:/healthchecks"
    healthcheck: {test: /healthchecks/postgres.sh, interval: 5s}
    networks: [back-tier]
volumes:
  db-data:
networks:
  front-tier:
  back-tier:
