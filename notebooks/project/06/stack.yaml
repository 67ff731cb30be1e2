services:
  web:
    image: poll:1
    ports:
      - "8000:5000"
    environment:
      REDIS_HOST: redis
    healthcheck:
      # Swarm replaces unhealthy tasks, so send a request that Flask answers without Redis.
      test: ["CMD", "python", "-c", "import urllib.request as r; r.urlopen(r.Request('http://127.0.0.1:5000', method='OPTIONS'))"]
      interval: 5s
      start_period: 30s
    deploy:
      replicas: 2
      update_config:
        order: start-first
        failure_action: rollback
  redis:
    image: redis:8
    command: redis-server --appendonly yes
    volumes:
      - votes:/data
    deploy:
      placement:
        # A volume is local to its node. With several managers, name one by its hostname.
        constraints:
          - node.role == manager
volumes:
  votes:
