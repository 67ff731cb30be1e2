services:
  web:
    build: .
    ports: ["3000"]
