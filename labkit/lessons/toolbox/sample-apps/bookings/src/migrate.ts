import { readdirSync } from "node:fs";
import postgres from "postgres";

const database = postgres({ connect_timeout: 5, onnotice: () => {} });

// One transaction: a migration that fails changes nothing.
await database.begin(async (sql) => {
  await sql`CREATE TABLE IF NOT EXISTS migrations (name text PRIMARY KEY)`;
  for (const name of readdirSync("migrations").sort()) {
    if (!name.endsWith(".sql")) continue;
    const inserted = await sql`INSERT INTO migrations VALUES (${name}) ON CONFLICT DO NOTHING`;
    if (inserted.count) await sql.file(`migrations/${name}`);
    console.log(`${name}: ${inserted.count ? "applied" : "already applied"}`);
  }
});
await database.end();
