services:
  web:
    build: .
    ports: ["8000"]
