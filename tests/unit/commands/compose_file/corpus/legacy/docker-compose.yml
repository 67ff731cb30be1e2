# Version 2 with links, limits and a network someone else made.
version: "2.4"
services:
  web:
    build: {context: ., dockerfile: docker/Dockerfile}
    image: corp/web:dev
    links: ["db:database"]
    external_links: [legacy_mail:mail]
    mem_limit: 256m
    mem_swappiness: 10
    cpu_shares: 512
    cpu_quota: 50000
    cpuset: 0,1
    networks: [default, corp]
    restart: on-failure:5
    domainname: example.com
  db:
    image: mysql:5.7
    volumes: ["/var/lib/mysql", "./my.cnf:/etc/my.cnf:ro"]
    blkio_config: {weight: 300}
networks:
  corp:
    external: {name: corp_backbone}
