// Orders in PostgreSQL, which numbers them: POST /orders with JSON, and GET /orders/NUMBER.
const { createServer } = require("node:http");
const { json } = require("node:stream/consumers");
const pg = require("pg");

const database = new pg.Pool({ connectionTimeoutMillis: 2000 });
database.on("error", (error) => console.error(error.message));

async function addOrder(item) {
  const sql = "INSERT INTO orders (item) VALUES ($1) RETURNING id";
  return (await database.query(sql, [item])).rows[0];
}

async function route(request) {
  if (request.url === "/ready") return [200, {}];
  if (request.headers.authorization !== `Bearer ${process.env.TOKEN}`) return [401, {}];
  if (request.method === "POST" && request.url === "/orders") {
    const { item } = await json(request).catch(() => ({}));
    return item ? [201, await addOrder(item)] : [422, { error: "item is missing" }];
  }
  const [, id] = request.url.match(/^\/orders\/(\d+)$/) ?? [];
  const { rows } = await database.query("SELECT * FROM orders WHERE id = $1", [id]);
  return rows.length ? [200, rows[0]] : [404, {}];
}

const server = createServer(async (request, response) => {
  const [status, body] = await route(request).catch((error) => [503, { error: error.message }]);
  response.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(body));
});
server.listen(3000);
process.on("SIGTERM", () => server.close(() => process.exit()));
