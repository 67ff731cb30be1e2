import { createServer, type IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import postgres from "postgres";

const address = process.env.LISTEN_ADDRESS ?? "127.0.0.1";
const sql = postgres({ connect_timeout: 5 });

async function answer(request: IncomingMessage): Promise<[number, string]> {
  if (request.url === "/") return [200, "bookings is running"];
  if (request.url !== "/bookings") return [404, "not found"];
  if (request.method === "POST") {
    const length = Number(request.headers["content-length"] ?? 0);
    if (length < 1 || length > 100) return [400, "send a name of 1 to 100 bytes"];
    const guest = await text(request);
    await sql`INSERT INTO bookings (guest) VALUES (${guest})`;
    return [201, `booked for ${guest}`];
  }
  const rows = await sql`SELECT guest, seats FROM bookings ORDER BY id`;
  return [200, rows.map((row) => `${row.guest}: ${row.seats} seats`).join("\n") || "no bookings"];
}

const server = createServer(async (request, response) => {
  response.setHeader("Content-Type", "text/plain; charset=utf-8");
  try {
    const [status, body] = await answer(request);
    response.writeHead(status).end(`${body}\n`);
  } catch (error) {
    console.error(`${error} (${error.code})`);
    response.writeHead(500).end("database error: see the log\n");
  }
});
server.listen(3000, address, () => console.log(`listening on ${address}:3000`));
for (const signal of ["SIGTERM", "SIGINT"]) {
  process.on(signal, () => server.close(() => process.exit()));
}
