/** The SQL clients of the lab outlive their connections. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { kinds, runClient } from "../../../src/lab/drivers/workload.ts";

const skip =
  spawnSync("/usr/bin/python3", ["-c", "import psycopg"]).status !== 0 && "psycopg is not installed";

for (const driver of ["libpq-simple", "libpq-extended", "psycopg", "pg-extended"])
  test(`${driver} reports a closed connection, and continues`, { skip }, async () => {
    await using server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
    await once(server, "listening");
    const url = `postgres://app:app@127.0.0.1:${(server.address() as AddressInfo).port}/orders`;
    const outcomes: string[] = [];
    await runClient(
      { url, driver, name: driver, packages: "" },
      async (_tag, outcome) => outcomes.push(outcome) < kinds.length,
    );
    assert.deepEqual(
      outcomes,
      kinds.map(() => "closed"),
    );
  });
