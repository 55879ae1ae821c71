/**
 * Certificates and their CA are rotated under load, and one expires: no request fails, and no primary
 * changes.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import {
  checkCertificates,
  createCa,
  issueLeaf,
  leafFileOf,
  readCa,
  trustDirectoryOf,
} from "../../../src/adapters/adapters.ts";
import { certificateEndpoints } from "../../../src/cli/process-certificates.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { digest } from "../../../src/host/digest.ts";
import { replaceFile } from "../../../src/host/files/atomic-file.ts";
import { agentOf, type Identity } from "../../../src/host/trust/identity.ts";
import { type Load, startLoad } from "../../../src/lab/load/load.ts";
import { judgeRun } from "../../../src/lab/oracle/oracle.ts";
import { readOrders } from "../../../src/lab/oracle/rows.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { DemoProcess } from "../../lab/demo-process.ts";
import { askGate, askHttp, askPostgres, contextOf, nobody, type Shows } from "../../lab/refusals.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const topology = "orders-demo";
const folder = temporaryDirectory();
let demo: DemoProcess;
let load: Load;
let trust: string;
let first: readonly (readonly [string | null, number])[];

before(
  async () => {
    demo = await DemoProcess.start(["--tls", "--no-load", "--profile", "balanced"]);
    trust = trustDirectoryOf(dirname(demo.state.tokenFile));
    await eventually("every process speaks TLS", 30_000, () => existsSync(join(trust, "required")));
    first = await primaries();
    const places = demo.state.regions.map(({ name, edge }) => ({
      name,
      edges: [edge, ...demo.state.regions.map((other) => other.edge).filter((other) => other !== edge)],
    }));
    const recordFile = join(folder, "load.json");
    load = startLoad({
      run: "certificates",
      places,
      recordFile, // A late request is still judged, and this test asserts no latency.
      lateMaxMs: 10_000,
      ordersPerSecond: 10,
      readsPerSecond: 20,
    });
  },
  { timeout: 150_000 },
);
after(
  async () => {
    await load?.[Symbol.asyncDispose]();
    await demo?.end();
  },
  { timeout: 60_000 },
);

test("processes switch to new certificates, and to a new CA", { timeout: 200_000 }, async () => {
  const before = await shown();
  // Certificates of this age are due for renewal.
  for (const { name } of demo.state.regions) await give(agentOf(topology, name), 30 * 86_400_000, -25);
  for (const { name, region } of demo.state.members)
    await give({ topology, region, role: "member", name }, 30 * 86_400_000, -25);
  await eventually("each agent shows its next certificate", 30_000, async () => {
    const now = await shown();
    return Object.keys(now).every((name) => name.startsWith("edge") || now[name] !== before[name]);
  });
  for (const act of ["rotate", "retire"]) {
    const run = await holdfast(["tls", act, "--state", demo.stateFile], { timeoutMs: 60_000 });
    assert.equal(run.code, 0, run.stdout + run.stderr);
  }
  const now = await shown();
  assert.deepEqual(
    Object.keys(now).filter((name) => now[name] === before[name]),
    [],
  );
});

test("an expired certificate of the primary's agent is reported only as a certificate problem", {
  timeout: 90_000,
}, async () => {
  const region = first[0]?.[0] ?? "";
  const agent = demo.state.regions.find(({ name }) => name === region)?.agent ?? "";
  const hasEnded = async () => {
    const text = await (await fetch(`${agent}/metrics`)).text();
    const endsAt = new RegExp(
      `^holdfast_certificate_not_after_seconds\\{process="agent ${region}"\\} (\\S+)$`,
      "m",
    ).exec(text);
    return Number(endsAt?.[1]) * 1000 < Date.now();
  };
  // No process can renew it.
  renameSync(join(trust, "authority.key"), join(folder, "authority.key"));
  try {
    await give(agentOf(topology, region), 4000, 0);
    await eventually("its certificate has ended", 30_000, hasEnded);
    const others = demo.state.regions.filter(({ name }) => name !== region);
    for (const { name } of others)
      await eventually(`${name} says so in its status`, 40_000, async () => {
        const { stdout } = await holdfast(["status", "--agent", name, "--state", demo.stateFile]);
        return stdout.includes(`the certificate of agent ${region} has expired`);
      });
    const log = join(dirname(dirname(demo.state.tokenFile)), `${others[0]?.name}/logs/agent.log`);
    const words = `the certificate of agent ${region} has expired: the process is running`;
    await eventually("and in its log", 20_000, async () => readFileSync(log, "utf8").includes(words));
    // Several leases long.
    await new Promise((done) => setTimeout(done, 8000));
  } finally {
    renameSync(join(folder, "authority.key"), join(trust, "authority.key"));
  }
  await eventually("it has the next one", 20_000, async () => !(await hasEnded()));
});

test("no request failed and no primary changed during the rotations", {
  timeout: 60_000,
}, async (context) => {
  const history = await load.stop();
  assert.deepEqual(await primaries(), first);
  const stored = await readOrders(demo.state.members[0]?.direct ?? "", "certificates");
  const { requests, violations, problems } = judgeRun(history, stored, []);
  context.diagnostic(JSON.stringify(requests));
  assert.deepEqual({ violations, problems }, { violations: [], problems: [] });
  assert.equal(requests.safeFailed, 0, JSON.stringify(requests.failures));
  // A non-idempotent request fails if the service needs more than a second, as on a busy machine.
  const cut = history.requests.filter(
    ({ failure, lastTryAt, doneAt }) => failure !== "" && doneAt - lastTryAt < 1000,
  );
  assert.deepEqual(cut, []);
  assert.ok(300 < requests.total, `${requests.total} requests`);
});

test("every port refuses a process without a valid certificate, and gives the reason", {
  timeout: 120_000,
}, async () => {
  const authority = readCa(trust);
  assert.ok(authority);
  const { certificate: believed } = authority;
  const other = await createCa(topology);
  const { regions, members, tokenFile } = demo.state;
  const token = readFileSync(tokenFile, "utf8").trim();
  const { replicator } = JSON.parse(readFileSync(join(dirname(tokenFile), "postgres.json"), "utf8"));
  const [west, central] = regions;
  assert.ok(west && central);
  const edgeIn = (region: string): Identity => ({ topology, region, role: "edge", name: `edge-${region}` });
  const member: Identity = { topology, region: central.name, role: "member", name: "pg-central" };
  const placeOf = (url: string) => ({ host: new URL(url).hostname, port: Number(new URL(url).port) });
  const { gate = "", direct = "" } = members.find(({ region }) => region === west.name) ?? {};
  const question = { from: central.name, dataStore: "orders-db", epoch: 1, revision: 1 };
  const why = {
    plain: /sent in plain text/,
    none: /presented no certificate/,
    expired: /its certificate has expired, on /,
    revoked: /its certificate was revoked/,
    foreign: /signed by a CA that is not trusted here/,
  };
  // In the form that PostgreSQL's OpenSSL reports.
  const alerts = {
    plain: /pg_hba.conf rejects .*no encryption/,
    none: /requires a valid client certificate/,
    expired: /certificate expired/,
    revoked: /certificate revoked/,
    foreign: /unknown ca/,
  };
  const ports = {
    "an agent": {
      ask: (shows: Shows) => askHttp(placeOf(west.agent), shows, token, "/v1/peer", question),
      good: agentOf(topology, central.name),
      why,
      wrong: [
        [
          agentOf(topology, regions[2]?.name ?? ""),
          /the agent of eu-\w+, and any process of eu-\w+ is expected/,
        ],
        [edgeIn(central.name), /edge edge-eu-\w+ in eu-\w+, and agent is expected/],
        [agentOf("shop", central.name), /of the topology shop/],
      ],
    },
    "an edge": {
      ask: (shows: Shows) => askHttp(placeOf(west.edgeAdmin), shows, token, "/v1/state"),
      good: agentOf(topology, west.name),
      why,
      wrong: [
        [agentOf(topology, central.name), /agent of eu-\w+, and agent of eu-\w+ is expected/],
        [edgeIn(west.name), /and agent of eu-\w+ is expected/],
      ],
    },
    "a gate": {
      ask: (shows: Shows) => askGate(placeOf(gate), shows),
      good: edgeIn(central.name),
      why: { ...why, plain: /./ },
      wrong: [[agentOf(topology, central.name), /and edge is expected/]],
    },
    "a database": {
      ask: (shows: Shows) => askPostgres(placeOf(direct), shows, replicator),
      good: member,
      why: alerts,
      wrong: [[agentOf(topology, central.name), /authentication failed for user "replicator"/]],
    },
  } as const;
  const revoked = new Map<string, Shows>();
  for (const [name, { good }] of Object.entries(ports)) {
    const { context, leaf } = await contextOf(believed, authority, good);
    assert.equal(await ports[name as keyof typeof ports].ask(context), "answered", name);
    const file = join(folder, "stolen.pem");
    writeFileSync(file, leaf);
    const run = await holdfast(["tls", "revoke", "--file", file, "--state", demo.stateFile], {
      timeoutMs: 60_000,
    });
    assert.match(run.stdout, /is refused everywhere/, run.stderr);
    revoked.set(name, context);
  }
  const wrongs: string[] = [];
  for (const [name, { ask, good, why: reasons, wrong }] of Object.entries(ports)) {
    const month = 31 * 86_400_000;
    const shown: Record<keyof typeof why, Shows> = {
      plain: null,
      none: nobody(believed),
      expired: (await contextOf(believed, authority, good, Date.now() - month)).context,
      revoked: revoked.get(name) ?? null,
      foreign: (await contextOf(believed, other, good)).context,
    };
    const tries = [
      ...Object.entries(shown).map(
        ([kind, shows]) => [kind, shows, reasons[kind as keyof typeof why]] as const,
      ),
      ...(await Promise.all(
        wrong.map(async ([identity, reason]) => {
          const { context } = await contextOf(believed, authority, identity);
          return [`${identity.role} of ${identity.region}`, context, reason] as const;
        }),
      )),
    ];
    for (const [kind, shows, reason] of tries) {
      const reported = await ask(shows).catch((error: Error) => error.message);
      if (!reason.test(reported)) wrongs.push(`${name}, ${kind}: ${reported}`);
    }
    assert.equal(await ask((await contextOf(believed, authority, good)).context), "answered", name);
  }
  assert.deepEqual(wrongs, []);
});

test("a backup is copied by a host with a member's certificate", { timeout: 90_000 }, async () => {
  const { topologyFile, tokenFile } = demo.state;
  const to = ["--folder", join(folder, "backups"), "--secrets-dir", dirname(tokenFile)];
  const run = await holdfast(["backup", "take", "--topology", topologyFile, ...to], { timeoutMs: 80_000 });
  assert.match(run.stdout, /of orders-db from pg-/, run.stderr);
});

test("an edge with a revoked certificate presents a new one within seconds", {
  timeout: 60_000,
}, async () => {
  const before = await shown();
  const name = `edge edge-${first[0]?.[0]}`;
  const run = await holdfast(["tls", "revoke", ...name.split(" "), "--state", demo.stateFile], {
    timeoutMs: 60_000,
  });
  assert.match(run.stdout, /is refused everywhere/, run.stderr);
  assert.notEqual((await shown())[name], before[name]);
  assert.deepEqual(await primaries(), first);
});

test("tampering with one region's audit log is detected from another", { timeout: 60_000 }, async () => {
  const verify = async () => {
    const { code, stdout } = await holdfast(["audit", "verify", "--state", demo.stateFile], {
      timeoutMs: 60_000,
    });
    return [code, stdout.split("\n").find((line) => line.startsWith("✗")) ?? ""] as const;
  };
  const file = join(dirname(dirname(demo.state.tokenFile)), "eu-north/state/audit/audit.jsonl");
  const text = readFileSync(file, "utf8");
  const lines = text.trimEnd().split("\n");
  assert.ok(4 < lines.length, text);
  const of = (kept: readonly string[]) => `${kept.join("\n")}\n`;
  const at = text.indexOf('"at":') + '"at":'.length;
  const byte = text[at] === "1" ? "2" : "1";
  for (const [changed, says] of [
    [text.slice(0, at) + byte + text.slice(at + 1), /eu-north: entry 1 was changed/],
    [of(lines.toSpliced(2, 1)), /eu-north: entries 3 to 3 are missing/],
    [of(lines.slice(0, -2)), /eu-north: ends at entry \d+, and .* ha(s|ve) \d+/],
  ] as const) {
    writeFileSync(file, changed);
    const [code, reported] = await verify();
    assert.match(reported, says);
    assert.equal(code, 8);
  }
  writeFileSync(file, text);
  assert.deepEqual(await verify(), [0, ""]);
});

/** Puts a certificate into the directory of all hosts, issued `agoDays` days from now. */
async function give(identity: Identity, forMs: number, agoDays: number): Promise<void> {
  const authority = readCa(trust) ?? {
    certificate: readFileSync(join(trust, "authority.pem"), "utf8"),
    key: readFileSync(join(folder, "authority.key"), "utf8"),
  };
  const at = Date.now() + agoDays * 86_400_000;
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: ["127.0.0.1"], forMs }, at);
  replaceFile(join(trust, leafFileOf(identity)), key + certificate);
}

/** Process -> serial number of its certificate. */
async function shown(): Promise<Readonly<Record<string, string | undefined>>> {
  const { topologyFile: file } = demo.state;
  const compiled = compileTopology({ text: readFileSync(file, "utf8"), file, baseDir: "/" }, digest);
  assert.ok(compiled.kind === "valid");
  const found = await checkCertificates(certificateEndpoints(compiled.topology));
  return Object.fromEntries(found.map(({ name, shows }) => [name, shows?.serial]));
}

async function primaries(): Promise<typeof first> {
  const { stdout } = await holdfast(["status", "--json", "--state", demo.stateFile]);
  return (JSON.parse(stdout) as StatusView).dataStores.map((one) => [one.primary?.region ?? null, one.epoch]);
}
