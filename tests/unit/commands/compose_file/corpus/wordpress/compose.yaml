# A blog and its database: the first compose file most people meet.
services:
  db:
    image: mysql:8.0
    command: --default-authentication-plugin=mysql_native_password
    volumes:
      - db_data:/var/lib/mysql
    restart: always
    environment:
      MYSQL_ROOT_PASSWORD: ${DB_ROOT_PASSWORD:?set it in .env}
      MYSQL_DATABASE: wordpress
      MYSQL_USER: wordpress
      MYSQL_PASSWORD: ${DB_PASSWORD}
    expose: [3306, 33060]

  wordpress:
    depends_on:
      - db
    image: wordpress:${WORDPRESS_TAG:-latest}
    volumes:
      - wordpress_data:/var/www/html
    ports:
      - "${HTTP_PORT:-8000}:80"
    restart: always
    environment:
      - WORDPRESS_DB_HOST=db
      - WORDPRESS_DB_USER=wordpress
      - WORDPRESS_DB_PASSWORD=${DB_PASSWORD}
      - WORDPRESS_DB_NAME=wordpress

volumes:
  db_data:
  wordpress_data: {}
