/** Environment variables that point a service to its database, in their common forms. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { namesIn, otherEngineIn, redirectVariables } from "../../../src/lab/dev/database-variables.ts";

const login = { host: "127.0.0.1", port: 6001, role: "shop", password: "p@ss", database: "shop_dev" };

test("each form of database address is redirected, and keeps its other parameters", () => {
  const cases = [
    [
      "DATABASE_URL",
      "postgres://a:b@localhost:5432/old?schema=public",
      "postgres://shop:p%40ss@127.0.0.1:6001/shop_dev?schema=public",
    ],
    [
      "SQLALCHEMY_DATABASE_URI",
      "postgresql+asyncpg://a:b@db/old",
      "postgresql+asyncpg://shop:p%40ss@127.0.0.1:6001/shop_dev",
    ],
    [
      "DB",
      "postgresql://db/old?sslmode=require",
      "postgresql://shop:p%40ss@127.0.0.1:6001/shop_dev?sslmode=disable",
    ],
    [
      "JDBC_URL",
      "jdbc:postgresql://db:5432/old?user=a&password=b",
      "jdbc:postgresql://127.0.0.1:6001/shop_dev?user=shop&password=p%40ss",
    ],
    [
      "DSN",
      "host=localhost port=5432 user=a password=b dbname=old sslmode=require",
      "host=127.0.0.1 port=6001 user=shop password=p@ss dbname=shop_dev sslmode=disable",
    ],
    [
      "ConnectionStrings__Main",
      "Host=db;Database=old;Username=a;Password=b",
      "Host=127.0.0.1;Database=shop_dev;Username=shop;Password=p@ss;Port=6001",
    ],
    ["SHOP_DB_HOST", "localhost", "127.0.0.1"],
    ["POSTGRES_SERVER", "db", "127.0.0.1"],
    ["DB_PORT", "5432", "6001"],
    ["DATABASE_NAME", "old", "shop_dev"],
    ["PGUSER", "a", "shop"],
    ["DB_CLIENT", "pg", "pg"],
  ] as const;
  for (const [name, before, after] of cases)
    assert.deepEqual(redirectVariables(login, { [name]: before }), { [name]: after });
});

test("variables for other services or engines are unchanged", () => {
  const others = {
    REDIS_URL: "redis://localhost:6379",
    REDIS_HOST: "localhost",
    SMTP_PASSWORD: "x",
    DB_CLIENT: "sqlite3",
    DB_SSL: "false",
    ALLOWED_HOSTS: "localhost",
    DATABASE_URL: "mysql://a:b@db/old",
  };
  assert.deepEqual(redirectVariables(login, others), {});
  assert.deepEqual(otherEngineIn(others), { name: "DATABASE_URL", engine: "mysql" });
  assert.equal(otherEngineIn({ DATABASE_URL: "postgres://db/old" }), null);
});

test("role and database names are found in each form, and unexpanded placeholders are ignored", () => {
  const wanted = { role: "a", password: "b@", database: "old" };
  assert.deepEqual(namesIn({ DATABASE_URL: "postgres://a:b%40@localhost:5432/old" }), wanted);
  assert.deepEqual(namesIn({ DSN: "host=db user=a password=b@ dbname=old" }), wanted);
  assert.deepEqual(namesIn({ DB_USER: "a", DB_PASSWORD: "b@", DB_NAME: "old", DB_HOST: "db" }), wanted);
  // biome-ignore lint/suspicious/noTemplateCurlyInString: as it stands in the file
  assert.deepEqual(namesIn({ DATABASE_URL: "postgres://${DB_USER}:x@db/old" }), {
    password: "x",
    database: "old",
  });
});
