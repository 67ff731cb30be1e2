import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { marked } from "marked";

mkdirSync("out", { recursive: true });
for (const name of readdirSync("pages")) {
  const page = marked.parse(readFileSync(`pages/${name}`, "utf8"));
  writeFileSync(`out/${name.replace(".md", ".html")}`, page);
}
