import { createServer } from "node:http";

const words: string = "Two stages of Node answer";
createServer((_request, response) => response.end(words)).listen(3000);
