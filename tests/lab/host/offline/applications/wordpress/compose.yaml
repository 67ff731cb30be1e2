services:
  db:
    image: mariadb:11
    environment: { MARIADB_DATABASE: blog, MARIADB_USER: blog, MARIADB_PASSWORD: blog, MARIADB_RANDOM_ROOT_PASSWORD: "1" }
    healthcheck:
      test: ["CMD", "healthcheck.sh", "--connect", "--innodb_initialized"]
      interval: 1s
      retries: 60
  web:
    image: wordpress:6-apache
    environment: { WORDPRESS_DB_HOST: db, WORDPRESS_DB_USER: blog, WORDPRESS_DB_PASSWORD: blog, WORDPRESS_DB_NAME: blog }
    ports: ["80"]
    depends_on:
      db: { condition: service_healthy }
