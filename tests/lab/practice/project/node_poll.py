"""The project's poll in Node.js, with Express, as an application that shares only the contract."""

SERVER = r"""const express = require("express");
const fs = require("fs");
const net = require("net");

const { GREETING = "Cats or dogs?", DATA_DIR = "/tmp", REDIS_HOST } = process.env;
const CHOICES = ["cats & kittens", "dogs"];

function add(choice, amount) {
  const key = CHOICES.indexOf(choice);
  if (!REDIS_HOST) {
    fs.appendFileSync(`${DATA_DIR}/${key}`, "1".repeat(amount));
    return fs.statSync(`${DATA_DIR}/${key}`).size;
  }
  return new Promise((resolve, reject) => {
    const socket = net.connect({ host: REDIS_HOST, port: 6379, timeout: 2000 });
    socket.on("error", reject).on("timeout", () => socket.destroy(new Error("timeout")));
    socket.once("data", (reply) => {
      socket.end();
      const text = reply.toString();
      text.startsWith(":") ? resolve(Number(text.slice(1))) : reject(new Error(text));
    });
    socket.write(`INCRBY votes:${key} ${amount}\r\n`);
  });
}

async function totals() {
  const result = {};
  for (const choice of CHOICES) result[choice] = await add(choice, 0);
  return result;
}

const app = express().use(express.urlencoded());
app.get("/", (request, response) => response.send(`<h1>${GREETING}</h1>`));
app.get(["/votes", "/healthz"], async (request, response) => response.json(await totals()));
app.post("/", async (request, response) => {
  await add(request.body.choice, 1);
  response.redirect(303, "/");
});
app.use((error, request, response, next) => {
  console.error(error.message);
  response.sendStatus(503);
});
const server = app.listen(5000);
process.on("SIGTERM", () => server.close());
"""
PACKAGE = '{"name": "poll", "dependencies": {"express": "^5"}}\n'
DOCKERFILE = """ARG VARIANT=slim
FROM node:${VARIANT} AS dependencies
WORKDIR /app
COPY package.json .
RUN npm install --no-audit
FROM dependencies
RUN mkdir /data && chown node /data
COPY server.js .
ENV DATA_DIR=/data
USER node
CMD ["node", "server.js"]
"""
PROBE = "fetch('http://127.0.0.1:5000/healthz').then(r => process.exit(r.ok ? 0 : 1))"
