FROM php:8.2-apache
RUN docker-php-ext-install mysqli pdo_mysql && a2enmod rewrite
COPY src/ /var/www/html/
