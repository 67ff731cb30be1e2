services:
  app:
    healthcheck: {test: [CMD, php, -r, 'exit(file_get_contents("http://localhost/") === false ? 1 : 0);']}
    depends_on: {db: {condition: service_healthy}}
  db:
    healthcheck: {test: [CMD, mariadb, -h127.0.0.1, -pexample, -e, SELECT 1], interval: 1s, retries: 90}
