// Compiles src into dist. With --dev, it serves the page instead, and compiles it after each edit.
import http from "node:http";
import * as esbuild from "esbuild";

const OPTIONS = {
  entryPoints: ["src/index.html", "src/main.jsx"],
  loader: { ".html": "copy" },
  jsx: "automatic",
  jsxImportSource: "preact",
  bundle: true,
  outdir: "dist",
  logLevel: "info",
};
// esbuild reports each new result at this address, and the page then reloads itself.
const RELOAD = 'new EventSource("esbuild").addEventListener("change", () => location.reload());';

function forward(request, response, target) {
  const outgoing = http.request({ ...target, method: request.method }, (answer) => {
    response.writeHead(answer.statusCode, answer.headers);
    answer.pipe(response);
  });
  outgoing.on("error", (error) => {
    response.statusCode = 502;
    response.end(`${error.message}\n`);
  });
  response.on("close", () => outgoing.destroy());
  request.pipe(outgoing);
}

async function develop() {
  const compiler = await esbuild.context({ ...OPTIONS, write: false, banner: { js: RELOAD } });
  await compiler.watch();
  const { port } = await compiler.serve({ host: "127.0.0.1" });
  // Like nginx in production, this server offers the page and the API at one address.
  const server = http.createServer((request, response) => {
    const { url, headers } = request;
    const target = url.startsWith("/api/")
      ? { host: "web", port: 8080, path: url.slice("/api".length), headers }
      : { host: "127.0.0.1", port, path: url, headers: { accept: headers.accept ?? "*/*" } };
    forward(request, response, target);
  });
  server.listen(3000, () => console.log("the development server listens on port 3000"));
  process.on("SIGTERM", () => process.exit());
}

if (process.argv.includes("--dev")) {
  await develop();
} else {
  await esbuild.build({ ...OPTIONS, minify: true });
}
