services:
  frontend:
    build: {context: frontend, target: development}
    ports: ["3000:3000"]
    volumes:
      - ./frontend:/usr/src/app
      - /usr/src/app/node_modules
    develop:
      watch:
        - {action: sync, path: ./frontend/src, target: /usr/src/app/src, ignore: [node_modules/]}
        - {action: rebuild, path: ./frontend/package.json}
    networks: [react-express]
    links: [backend]
  backend:
    build:
      dockerfile_inline: |
        FROM node:20
        CMD ["node", "server.js"]
    expose: [3000]
    networks: [express-mongo, react-express]
    depends_on: [mongo]
    working_dir: /usr/src/app
    user: node
  mongo:
    restart: always
    image: mongo:4.2.0
    volumes: ["mongo_data:/data/db"]
    networks: {express-mongo: {aliases: [database]}}
networks: {react-express: , express-mongo: }
volumes: {mongo_data: }
