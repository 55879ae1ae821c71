/** `holdfast edge run --clients` combines an edge's topology settings with a file of client settings. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:http2";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { holdfast } from "../../cli/run.ts";
import { makeCertificate } from "../../edge/parts/certificates.ts";
import { folder } from "../../edge/parts/edges.ts";

const cli = programFile("src/cli/cli.ts");

async function writeTopology(folder: string): Promise<void> {
  const [agent, origin, http, admin] = await Promise.all([1, 2, 3, 4].map(freePort));
  writeOneRegion(folder, {
    name: "clients",
    leaseProfile: "balanced",
    ports: { agent, origin, http, admin },
  });
}

const args = [
  ...["edge", "run", "--topology", "holdfast.yaml", "--region", "west", "--clients", "clients.json"],
  ...["--secrets-dir", "secrets", "--state-dir", "state"],
];

test("an edge of a topology serves clients as its clients file specifies", async () => {
  using home = folder();
  await writeTopology(home.path);
  const { certFile, keyFile, pem } = makeCertificate(home.path, "a", ["localhost"]);
  const listen = { host: "127.0.0.1", port: 0 };
  // A setting in the topology cannot be overridden here.
  const clients = { name: "another", tls: { listen, certificates: [{ certFile, keyFile }] } };
  writeFileSync(join(home.path, "clients.json"), JSON.stringify(clients));
  const child = spawn(process.execPath, [cli, ...args], {
    cwd: home.path,
    stdio: ["ignore", "pipe", "inherit"],
  });
  try {
    const [line] = (await once(createInterface(child.stdout), "line", {
      signal: AbortSignal.timeout(20_000),
    })) as [string];
    const { https } = JSON.parse(line) as { https: { port: number } };
    const session = connect(`https://localhost:${https.port}`, { ca: pem });
    assert.equal(await text(session.request({ ":path": "/.holdfast/livez" })), "ok\n");
    session.destroy();
  } finally {
    const gone = once(child, "exit");
    child.kill("SIGKILL");
    await gone;
  }
});

test("an unreadable or invalid clients file is refused by name", async () => {
  using home = folder();
  await writeTopology(home.path);
  const refused = async (content: string | null, output: RegExp) => {
    if (content !== null) writeFileSync(join(home.path, "clients.json"), content);
    const run = await holdfast(args, { cwd: home.path });
    assert.match(run.stderr, output);
    assert.notEqual(run.code, 0);
  };
  await refused(null, /cannot run the edge: cannot read .*clients\.json: no such file/);
  await refused("[]", /cannot run the edge: clients\.json must contain a JSON object/);
  await refused('{"tsl": {}}', /HOLDFAST_EDGE_CONFIG: .*tsl/);
});
