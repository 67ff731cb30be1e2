name: guestbook
services:
  proxy:
    image: httpd:2.4
    restart: unless-stopped
    ports: ["127.0.0.1:${PORT:-8000}:80"]
    command:
      - httpd-foreground
      - -CLoadModule proxy_module modules/mod_proxy.so
      - -CLoadModule proxy_http_module modules/mod_proxy_http.so
      - -cProxyPass / http://app/ disablereuse=on retry=0 connectiontimeout=2
  app:
    build: .
    restart: unless-stopped
  db:
    image: mariadb:11
    restart: unless-stopped
    environment: {MARIADB_ROOT_PASSWORD: example, MARIADB_DATABASE: guestbook}
    volumes: ["data:/var/lib/mysql"]
volumes:
  data:
