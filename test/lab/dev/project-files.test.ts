/** What `holdfast dev` learns from the files beside a service. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { inspectProject } from "../../../src/lab/dev/project-files.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

function folderWith(t: TestContext, files: Readonly<Record<string, string>>): string {
  const folder = temporaryDirectory(t);
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(join(folder, name, ".."), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}

test("an empty directory yields nothing, and an invalid file is named", (t) => {
  assert.deepEqual(inspectProject(folderWith(t, {})), { variables: {}, names: {}, dumps: [], notes: [] });
  const [note = ""] = inspectProject(folderWith(t, { "docker-compose.yml": "services: [}" })).notes;
  assert.match(note, /^cannot read docker-compose\.yml: /);
});

test("docker-compose.yml supplies the database's names, variables and dumps, and lists other required services", (t) => {
  const folder = folderWith(t, {
    ".env": "SECRET=1\nDB_PASS=from-env\n",
    "db/1.sql": "select 1;",
    "db/2.sh": "exit",
    "docker-compose.yml": `
services:
  web:
    build: .
    environment:
      - SHOP_DB_HOST=db
      - DATABASE_URL=postgres://shop:\${DB_PASS:-x}@db/shop
  db:
    image: postgres:16
    environment: { POSTGRES_DB: shop, POSTGRES_USER: shop, POSTGRES_PASSWORD: secret }
    volumes: ["./db:/docker-entrypoint-initdb.d", "data:/var/lib/postgresql/data"]
  cache: { image: redis }
`,
  });
  const { variables, names, dumps, notes } = inspectProject(folder);
  assert.equal(variables.DATABASE_URL, "postgres://shop:from-env@db/shop");
  assert.equal(variables.SHOP_DB_HOST, "db");
  assert.deepEqual(names, { role: "shop", password: "from-env", database: "shop" });
  assert.deepEqual(dumps, [join(folder, "db", "1.sql")]);
  assert.deepEqual(notes, [
    "docker-compose.yml also names cache: start those that your service needs yourself",
  ]);
});

test("another database engine is reported, because it is not replicated", (t) => {
  const [note = ""] = inspectProject(folderWith(t, { ".env": 'DATABASE_URL="file:./dev.db"\n' })).notes;
  assert.match(note, /^DATABASE_URL names sqlite, and Holdfast replicates only PostgreSQL/);
});

test("among several compose files, the one with PostgreSQL supplies the address", (t) => {
  const folder = folderWith(t, {
    "docker-compose.yml": "services: { web: { build: . } }",
    "docker-compose.mysql.yml":
      "services: { web: { build: ., environment: { DB: mysql } }, db: { image: mysql } }",
    "docker-compose.postgres.yml": `
services:
  web: { image: shop, depends_on: { db: {} }, environment: { DATABASE_URL: "postgres://shop:secret@db/shop" } }
  db: { image: "postgres:latest" }
`,
  });
  const { variables, notes } = inspectProject(folder);
  assert.deepEqual([variables, notes], [{ DATABASE_URL: "postgres://shop:secret@db/shop" }, []]);
});
