services:
  web:
    build: .
    ports: ["8000"]
    depends_on: [site, store]
  site:
    build: site
  store:
    build: store
