services:
  web:
    build: .
    ports:
      - "8000:5000"
    environment:
      REDIS_HOST: redis
    restart: unless-stopped
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.urlopen('http://127.0.0.1:5000/healthz')"]
      interval: 5s
      start_period: 30s
    depends_on:
      redis:
        condition: service_healthy
  redis:
    image: redis:8
    command: redis-server --appendonly yes
    volumes:
      - votes:/data
    restart: unless-stopped
    healthcheck:
      test: ["CMD", "redis-cli", "-e", "ping"]
      interval: 2s
volumes:
  votes:
