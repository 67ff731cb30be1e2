services:
  web:
    build: .
    ports: ["80"]
    depends_on: [one, two]
  one: &page
    image: httpd:2.4-alpine
    volumes: ["./page:/usr/local/apache2/htdocs:ro"]
  two: *page
