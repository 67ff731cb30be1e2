services:
  web:
    image: nginx:1.27
    environment:
      PORT: 8080
      WORDS: Templates answer
    volumes: ["./templates:/etc/nginx/templates:ro"]
    ports: ["8080"]
