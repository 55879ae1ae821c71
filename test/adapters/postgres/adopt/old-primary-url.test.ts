/** Parsing the connection URL of an external primary. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { addressesOf, parseOldPrimary, tlsOf } from "../../../../src/adapters/postgres/adopt/old-primary.ts";

const none = {};

test("a URL gives hosts, user, password and TLS settings, with libpq's defaults for the rest", () => {
  const plain = parseOldPrimary("postgres://10.1.0.7", none);
  assert.deepEqual(plain, {
    addresses: [{ host: "10.1.0.7", port: 5432 }],
    user: "postgres",
    password: "",
    tls: {},
  });
  const whole = parseOldPrimary("postgresql://an%40na:a%3Ab@db-1:5433,[::1]:5434/shop?sslmode=require", none);
  assert.equal(addressesOf(whole), "db-1:5433 or [::1]:5434");
  assert.deepEqual([whole.user, whole.password, whole.tls], ["an@na", "a:b", { sslmode: "require" }]);
  assert.deepEqual(
    parseOldPrimary("postgres://db", { PGUSER: "clerk", PGPASSWORD: "of the clerk" }).password,
    "of the clerk",
  );
  const checked = parseOldPrimary("postgres://db/?sslmode=verify-ca&sslrootcert=ca.pem", none);
  assert.deepEqual(checked.tls, { sslmode: "verify-ca", sslrootcert: join(process.cwd(), "ca.pem") });
});

test("an invalid URL is rejected with an example", () => {
  for (const [url, output] of [
    ["10.1.0.7:5432", /such as postgres:/],
    ["postgres://db:0", /not a host with a port/],
    ["postgres://db:5432:1", /not a host with a port/],
    ["postgres://postgres:100%@db", /has to be written as %25; PGPASSWORD takes/],
    ["postgres://db/?host=other", /has an unknown parameter host; supported parameters: sslmode/],
  ] as const)
    assert.throws(() => parseOldPrimary(url, none), output, url);
});

test("the server certificate is verified only with verify-ca or verify-full", () => {
  assert.equal(tlsOf({ tls: { sslmode: "disable" } }), false);
  const verifies = (sslmode: string) => {
    const tls = tlsOf({ tls: { sslmode } });
    return tls !== false && tls.rejectUnauthorized;
  };
  assert.deepEqual(["require", "verify-ca", "verify-full"].map(verifies), [false, true, true]);
});
