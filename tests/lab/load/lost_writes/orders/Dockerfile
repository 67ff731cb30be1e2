FROM node:24-slim
WORKDIR /app
RUN npm install --no-audit --no-fund pg@8
COPY server.cjs .
USER node
CMD ["node", "server.cjs"]
