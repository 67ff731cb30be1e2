FROM node:20-alpine AS build
WORKDIR /app
COPY package.json tsconfig.json ./
RUN yarn install
COPY src ./src
RUN yarn build

FROM node:20-alpine
WORKDIR /app
COPY --from=build --chown=node:node /app/dist ./dist
USER node
CMD ["dist/server.js"]
