FROM php:8.4-apache
RUN php -m | grep -q pdo_mysql || docker-php-ext-install pdo_mysql
COPY index.php /var/www/html/
USER www-data
