# One address outside, two applications inside.
name: edge
services:
  proxy:
    image: nginx:1.25-alpine
    ports:
      - 80:80
      - target: 443
        published: "443"
        protocol: tcp
        mode: host
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - type: bind
        source: ./certs
        target: /etc/nginx/certs
        read_only: true
        bind:
          create_host_path: false
      - type: tmpfs
        target: /var/cache/nginx
        tmpfs: {size: 64m}
    depends_on: [blue, green]
    networks:
      outside:
      inside:
        aliases: [gateway]
    read_only: true
  blue: &app
    image: app:1
    expose: ["8080"]
    networks: [inside]
    hostname: blue
  green:
    <<: *app
    hostname: green
networks:
  outside:
    driver: bridge
  inside:
    internal: true
