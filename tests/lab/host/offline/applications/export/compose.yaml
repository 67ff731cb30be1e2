services:
  web:
    build: .
    ports: ["80"]
