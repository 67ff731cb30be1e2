FROM debian:bookworm-slim
RUN apt-get update && apt-get install -y --no-install-recommends cron busybox && rm -rf /var/lib/apt/lists/*
COPY crontab /etc/cron.d/page
RUN chmod 0644 /etc/cron.d/page && crontab /etc/cron.d/page && mkdir /srv/www
CMD ["sh", "-c", "cron && busybox httpd -f -p 80 -h /srv/www"]
