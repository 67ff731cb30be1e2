# The image of the sample `bookings`, which is the build context.
FROM node:26-slim AS build
WORKDIR /app
COPY package.json package-lock.json ./
RUN --mount=type=cache,target=/root/.npm npm ci
COPY src src
RUN node_modules/.bin/tsc --noCheck --module nodenext --target es2022 --lib es2022 --outDir dist src/*.ts

FROM node:26-slim
WORKDIR /app
COPY package.json package-lock.json ./
RUN --mount=type=cache,target=/root/.npm npm ci --omit=dev
COPY migrations migrations
COPY --from=build /app/dist dist
ENV LISTEN_ADDRESS=0.0.0.0
USER 1000:1000
EXPOSE 3000
CMD ["node", "dist/server.js"]
