services:
  web:
    image: memos:1
    ports: [8080]
    stop_grace_period: 2s
    healthcheck:
      test: [CMD, bash, -c, 'exec 3<>/dev/tcp/127.0.0.1/8080 && printf "GET ${PROBE}\n\n" >&3 && grep -q " 200 " <&3']
      interval: 1s
      timeout: 2s
      start_period: 30s
    deploy:
      replicas: 2
      restart_policy: {delay: 1s}
      update_config: {order: start-first, monitor: 1s}
  db:
    image: store:1
    command: [python, -S, /memos.py, db]
    volumes: [data:/data]
volumes:
  data:
