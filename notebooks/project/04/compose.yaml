services:
  web:
    build: .
    ports:
      - "8000:5000"
    environment:
      REDIS_HOST: redis
  redis:
    image: redis:8
    command: redis-server --appendonly yes
    volumes:
      - votes:/data
volumes:
  votes:
