const express = require("express");

const app = express();
app.get("/", (_request, response) => response.send("Express answers"));
app.listen(3000);
