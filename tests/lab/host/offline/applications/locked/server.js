const { createServer } = require("node:http");
const ms = require("ms");

createServer((_, answer) => answer.end(`A lock file answers after ${ms(7200000)}\n`)).listen(3000);
