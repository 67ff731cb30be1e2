services:
  db:
    image: mariadb:10.11
    restart: always
    command: --transaction-isolation=READ-COMMITTED --log-bin=binlog --binlog-format=ROW
    volumes: [db:/var/lib/mysql:Z]
    environment: [MARIADB_AUTO_UPGRADE=1, MARIADB_DISABLE_UPGRADE_BACKUP=1]
    env_file: [db.env]
  redis: {image: redis:alpine, restart: always}
  app:
    image: nextcloud:apache
    restart: always
    volumes: ["nextcloud:/var/www/html:z"]
    environment: [VIRTUAL_HOST=, MYSQL_HOST=db, REDIS_HOST=redis, TZ]
    env_file: [db.env, {path: local.env, required: false}]
    depends_on: [db, redis]
    networks: [proxy-tier, default]
  cron:
    image: nextcloud:apache
    restart: always
    volumes: ["nextcloud:/var/www/html:z"]
    entrypoint: /cron.sh
    depends_on: [db, redis]
volumes: {db: , nextcloud: }
networks: {proxy-tier: }
