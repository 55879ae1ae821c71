/**
 * Without a control plane, an edge keeps serving unchanged, and a restarted edge serves from its disk (P7,
 * TABLE-4).
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Pool } from "undici";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import { edgeConfig, folder, startProcess, until } from "../../edge/parts/edges.ts";
import { startOrigin } from "../../edge/parts/origins.ts";
import { rules, service, signed, table, target } from "../../edge/parts/tables.ts";

const control = fileURLToPath(new URL("../../edge/parts/control-plane.ts", import.meta.url));

/** A minimal control plane: one process that keeps sending a table to the edge, until it is killed. */
async function startControlPlane(admin: string, generation: number, ports: readonly number[]) {
  const child = spawn(process.execPath, [control, admin], { stdio: ["pipe", "pipe", "inherit"] });
  const targets = [target("west", ports[0] as number), target("central", ports[1] as number)];
  // An edge must not expire its table, even if an agent sends a short `ttlMs`.
  const impatient = { ...rules, ttlMs: 100, tryTimeoutMs: 5000 };
  const routes = { orders: service(targets, { rules: impatient }) };
  child.stdin.end(JSON.stringify(signed(table(generation, { services: routes }))));
  await once(child.stdout, "data");
  return {
    kill: async () => {
      const gone = once(child, "exit");
      child.kill("SIGKILL");
      await gone;
    },
  };
}

test("clients see no change while the control plane is down", async () => {
  await using west = await startOrigin((_request, response) => response.end("west"));
  await using central = await startOrigin((_request, response) => response.end("central"));
  using state = folder();
  await using edge = await startProcess(edgeConfig(state.path));
  const controlPlane = await startControlPlane(edge.admin, 7, [west.port, central.port]);
  await controlPlane.kill();
  const kept = () =>
    readdirSync(join(state.path, "tables"))
      .sort()
      .map((name) => [name, readFileSync(join(state.path, "tables", name), "utf8")]);
  const before = kept();
  const pool = new Pool(edge.http, { connections: 8 });
  const answers = new Map<string, number>();
  const deadline = performance.now() + 3000;
  try {
    await Promise.all(
      Array.from({ length: 8 }, async (_, n) => {
        while (performance.now() < deadline) {
          const answer = await pool.request({ path: "/", method: n % 2 === 0 ? "GET" : "PUT" });
          const { "x-holdfast-region": region, "x-holdfast-generation": generation } = answer.headers;
          const seen = `${answer.statusCode} ${await answer.body.text()} ${region} ${generation}`;
          answers.set(seen, (answers.get(seen) ?? 0) + 1);
        }
      }),
    );
  } finally {
    await pool.close();
  }
  assert.deepEqual([...answers.keys()], ["200 west west 7"]);
  assert.ok((answers.get("200 west west 7") ?? 0) > 50, "the load flowed");
  assert.deepEqual(kept(), before, "what lies on disk did not change either");
  // The edge still makes its own decisions.
  await west[Symbol.asyncDispose]();
  await until(async () => (await (await fetch(edge.http)).text()) === "central", "reads go elsewhere");
});

test("an edge restarted with no control plane serves from its disk", async () => {
  await using west = await startOrigin((_request, response) => response.end("west"));
  await using central = await startOrigin((_request, response) => response.end("central"));
  using state = folder();
  const http = { host: "127.0.0.1", port: await freePort() };
  const config = edgeConfig(state.path, { http });
  const first = await startProcess(config);
  const controlPlane = await startControlPlane(first.admin, 9, [west.port, central.port]);
  await controlPlane.kill();
  await first[Symbol.asyncDispose]();

  await using _again = await startProcess(config);
  const answer = await fetch(`http://127.0.0.1:${http.port}/`);
  assert.equal(await answer.text(), "west");
  assert.equal(answer.headers.get("x-holdfast-generation"), "9");
});
