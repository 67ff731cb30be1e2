FROM node:20-alpine
ENV NODE_ENV=production
WORKDIR /usr/src/app
RUN addgroup -g 1001 -S web && adduser -S web -u 1001 -G web
COPY package*.json ./
RUN npm install --omit=dev
COPY --chown=web:web . .
USER web
EXPOSE 3000
HEALTHCHECK --interval=1s --timeout=5s CMD wget -q --spider -T 5 http://localhost:3000/ || exit 1
CMD ["node", "server.js"]
