/** Captures the traffic between regions: it is readable before TLS, and not once all processes use TLS. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { Client } from "pg";
import { compileTopology } from "../../../../src/core/config/spec.ts";
import { digest } from "../../../../src/host/digest.ts";
import { programFile } from "../../../../src/host/program-file.ts";
import { machineAddress } from "../../../../src/lab/net/network.ts";
import { tryTool } from "../../../../src/lab/net/tool.ts";
import { type Lab, startLab } from "../../../../src/lab/scenarios/lab.ts";
import { eventually } from "../../../eventually.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";

const cli = programFile("src/cli/cli.ts");

test("rows, tokens and passwords pass between regions in clear text before TLS, and never after", {
  timeout: 400_000,
}, async (context) => {
  if (isLeftOut(context) || tryTool("tcpdump", ["--version"]).kind === "failed") return;
  const lab = await startLab({
    topology: { profile: "balanced", witness: false, replication: "synchronous", rpo: 1000 },
    links: { delay: 0, jitter: 0, lossPercent: 0, rateMbit: 0 },
    disks: null,
    withClocks: false,
    withNames: false,
    rtoMs: 60_000,
    reportProgress: (text) => context.diagnostic(text),
    compile(text, file) {
      const compiled = compileTopology({ text, file, baseDir: "/" }, digest);
      assert.ok(compiled.kind === "valid");
      return compiled.topology;
    },
    signal: context.signal,
  });
  try {
    const plain = await recordWhile(context, lab, () => useAll(lab, "plainly-written"));
    assert.deepEqual(
      ["plainly-written", tokenOf(lab)].map((secret) => plain.includes(secret)),
      [true, true],
    );
    await run(lab, ["tls", "upgrade"]);
    const { secretsDir } = lab.world.layout;
    await eventually("every process speaks TLS", 60_000, () =>
      existsSync(join(secretsDir, "trust/required")),
    );
    // Agents check certificates and connections every three seconds.
    await new Promise((done) => setTimeout(done, 7000));
    const encrypted = await recordWhile(context, lab, () => useAll(lab, "secretly-written"));
    const passwords = Object.values(
      JSON.parse(readFileSync(join(secretsDir, "postgres.json"), "utf8")) as Record<string, string>,
    );
    const secrets = ["secretly-written", "plainly-written", tokenOf(lab), ...passwords];
    assert.deepEqual(
      secrets.filter((secret) => encrypted.includes(secret)).map((secret) => contextOf(encrypted, secret)),
      [],
    );
    assert.ok(100_000 < encrypted.length, `${encrypted.length} bytes`);
  } finally {
    await lab.close();
  }
});

/** Writes and reads rows through the edge of each region, sets a password, and uses the token from one region in another. */
async function useAll(lab: Lab, marker: string): Promise<void> {
  const { regions } = lab.world.layout;
  for (const { edgeHost, ports } of regions) {
    const orders = `http://${edgeHost}:${ports.edge}/orders`;
    for (let n = 0; n < 5; n++) {
      // Edges retry it, because a busy machine may need more than a second.
      const headers = {
        "content-type": "application/json",
        "idempotency-key": `${marker}-${ports.edge}-${n}`,
      };
      const body = JSON.stringify({ item: `${marker}-${n}`, quantity: 1 });
      let answer = await fetch(orders, { method: "POST", headers, body });
      for (let again = 0; answer.status === 503 && again < 3; again++)
        answer = await fetch(orders, { method: "POST", headers, body });
      assert.equal(answer.status, 201, await answer.text());
    }
    const client = new Client({ connectionString: lab.world.databaseUrl(ports.edgeTcp, edgeHost) });
    await client.connect();
    const { rows } = await client.query("select count(*)::int as count from orders where item ~ $1", [
      marker,
    ]);
    assert.ok(5 <= rows[0].count);
    await client.end();
  }
  await run(lab, ["secrets", "rotate", "replicator"]);
  for (const { name } of regions) await run(lab, ["status", "--agent", name]);
}

/** On the host of the first region. */
async function run(lab: Lab, args: readonly string[]): Promise<void> {
  const [command = "", ...prefix] = lab.network.regions[0]?.prefix ?? [];
  const child = spawn(command, [...prefix, process.execPath, cli, ...args, "--state", lab.stateFile], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  let output = "";
  child.stderr.on("data", (bytes: Buffer) => {
    output += bytes.toString();
  });
  const [code] = await once(child, "close");
  assert.equal(code, 0, `${args.join(" ")}: ${output}`);
}

/** Captures all traffic between regions meanwhile, except that of clients and this machine. */
async function recordWhile(context: TestContext, lab: Lab, act: () => Promise<void>): Promise<string> {
  const { clients, record } = lab.network;
  const file = join(dirname(lab.world.layout.topologyFile), "traffic.pcap");
  const outside = `not host ${clients.address} and not host ${machineAddress(record.slot)}`;
  const hub = record.namespaces[0] ?? "";
  const args = ["tcpdump", "-i", "bridge", "-U", "-B", "65536", "-Z", "root", "-w", file, outside];
  const dump: ChildProcess = spawn("nsenter", [`--net=/run/netns/${hub}`, ...args], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  let output = "";
  dump.stderr?.on("data", (bytes: Buffer) => {
    output += bytes.toString();
  });
  const ended = once(dump, "close");
  try {
    await eventually("it listens", 10_000, () => output.includes("listening on"));
    await act();
    await new Promise((done) => setTimeout(done, 500));
  } finally {
    dump.kill("SIGINT");
    await ended;
  }
  context.diagnostic(output.trim().split("\n").join("; "));
  assert.match(output, /\b0 packets dropped by kernel/);
  return readFileSync(file, "latin1");
}

function tokenOf(lab: Lab): string {
  return readFileSync(join(lab.world.layout.secretsDir, "token"), "utf8").trim();
}

/** The surrounding bytes, for the failure message. */
function contextOf(text: string, secret: string): string {
  const at = text.indexOf(secret);
  return text.slice(Math.max(0, at - 200), at + 100).replaceAll(/[^\x20-\x7e]+/g, ".");
}
