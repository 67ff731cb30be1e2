// The same server as server.py. With ON_SIGTERM=exit, it abandons the requests in flight.
const { START_S = 2, WORK_S = 0, ON_SIGTERM } = process.env;

const server = require("node:http").createServer((request, response) => {
  setTimeout(() => response.end("ok\n"), request.url === "/ready" ? 0 : WORK_S * 1000);
});
setTimeout(() => server.listen(8080), START_S * 1000);
process.on("SIGTERM", () => (ON_SIGTERM === "exit" ? process.exit() : server.close()));
