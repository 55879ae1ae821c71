/** What the secrets on a witness or an edge permit, and what still works when they have no CA key, on hosts set up by `init` and `join`. */
import assert from "node:assert/strict";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { request as httpsRequest } from "node:https";
import { join } from "node:path";
import { test } from "node:test";
import {
  AgentClient,
  adminSignerOf,
  issueLeaf,
  leafFileOf,
  needsRenewal,
  openCredentials,
  openStore,
  operatorConnector,
  readCa,
  readToken,
  SecretsDirectory,
  trustDirectoryOf,
} from "../../../src/adapters/adapters.ts";
import { certificatesOf } from "../../../src/agent/process/keys/entitlements.ts";
import { requestCertificate } from "../../../src/agent/process/keys/requests.ts";
import { compileFor } from "../../../src/agent/process/stored-topology.ts";
import { effectiveTopology } from "../../../src/cli/topology/effective-topology.ts";
import { noUsers } from "../../../src/core/model/access/users.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import { createSessionToken } from "../../../src/features/auth/sessions.ts";
import { packTopology } from "../../../src/features/rollout/record.ts";
import { digest } from "../../../src/host/digest.ts";
import { replaceFile } from "../../../src/host/files/atomic-file.ts";
import { connectorTo } from "../../../src/host/trust/connector.ts";
import { LiveTrust } from "../../../src/host/trust/live-trust.ts";
import { missingForNetworks } from "../../../src/lab/scenarios/requirements.ts";
import { Installation } from "../../cli/installation/installation.ts";
import { TopologyEdits } from "../../cli/installation/topology-edits.ts";
import { holdfast } from "../../cli/run.ts";
import { until } from "../../edge/parts/edges.ts";

const skip = missingForNetworks().join("; ") || false;
const keyFiles = ["trust/authority.key", "etcd-ca.key", "passwords.key"];
const admin = { role: "admin", services: [], regions: [] } as const;
const addUser = ["users", "add", "on-call", "--role", "viewer"];

const keysIn = (directory: string) => keyFiles.filter((name) => existsSync(join(directory, name)));
const running = (site: Installation) => effectiveTopology(site.files("west").topology, site.stateDir("west"));
const passwordsOn = (site: Installation, host: string) =>
  JSON.parse(readFileSync(join(site.files(host).secrets, "postgres.json"), "utf8"));
const untilWitnessStreams = (site: Installation, host: string) =>
  site.until(host, "the WAL copy streams", ({ walCopy }) => walCopy?.streaming === true);

function accessTo(site: Installation, secretsDir: string) {
  const file = join(secretsDir, "token");
  const address = { host: site.machines.address("west"), port: 7400 };
  return { address, token: readToken(file) ?? "", connector: operatorConnector([file]) };
}

test("a witness's or an edge's secrets permit no administration, and certificate renewal and join work with either database host down", {
  skip,
}, async (t) => {
  using site = new Installation(["west", "east", "north", "north-b", "north-c"]);
  await site.machines.connect(site.home);
  await site.init();
  for (const host of ["east", "north"]) await site.join("west", host);
  await site.untilHealthy("east");
  const [west, witness, edge] = [site.files("west"), site.files("north").secrets, join(site.home, "edge")];
  const packed = await holdfast([
    "tls",
    "edge",
    "edge-east",
    "--out",
    edge,
    "--topology",
    west.topology,
    "--secrets-dir",
    west.secrets,
  ]);
  assert.equal(packed.code, 0, packed.stderr);
  assert.deepEqual([keysIn(witness), keysIn(edge), keysIn(site.files("east").secrets)], [[], [], keyFiles]);

  await assertAdministrationRefused(site, accessTo(site, witness), "HOLDFAST_REQUEST_FORBIDDEN");
  const [ofEdge] = certificatesOf(running(site).topology, "edge/edge-east");
  assert.ok(ofEdge);
  const connector = connectorTo(
    new LiveTrust(await openCredentials(trustDirectoryOf(edge), ofEdge)),
    2000,
    () => ({}),
  );
  for (const access of [accessTo(site, edge), { ...accessTo(site, edge), connector }])
    await assertAdministrationRefused(site, access, "HOLDFAST_REQUEST_PROCESS");
  assert.deepEqual(await certificatesIssuedTo(site, witness), ["agent north", "member north"]);
  assert.deepEqual(await certificatesIssuedTo(site, edge), ["edge east"]);
  assert.equal((await site.try("north", "invite", "east")).code, 5);
  assert.equal((await site.try("north", ...addUser)).code, 5);
  await assertStoreWritesIgnored(site);
  await site.run("east", ...addUser);
  const { token = "" } = await AgentClient.ask(accessTo(site, west.secrets), (client) =>
    client.breakGlass({ by: "test", why: "a permission test", forMs: 60_000 }),
  );
  // The witness verifies an admin's session, and its CLI turns to a database host.
  const session = join(witness, "session");
  writeFileSync(session, token);
  const asAdmin = await holdfast([
    "users",
    "remove",
    "on-call",
    "--topology",
    site.files("north").topology,
    "--token-file",
    session,
  ]);
  assert.equal(asAdmin.code, 0, asAdmin.stderr);
  assert.deepEqual(
    [await walStatus(site, "north", "west"), await walStatus(site, "east", "north")],
    [403, 404],
  );
  await assertEdgeRenewsAtStart(site, edge);
  t.diagnostic("refusals: done");

  await site.apply("east", (topology) => topology.addAgent("north", "north-b").addAgent("north", "north-c"));
  for (const [down, up, guest] of [
    ["west", "east", "north-b"],
    ["east", "west", "north-c"],
  ] as const) {
    await site.machines.powerOff([down]);
    await site.until("north", `${up} is primary`, ({ primary }) => primary?.member === `pg-${up}`);
    await assertExpiredCertificatesRenewed(site);
    await untilWitnessStreams(site, "north");
    await site.join(up, guest);
    assert.deepEqual(
      [keysIn(site.files(guest).secrets), passwordsOn(site, guest)],
      [[], { isWitness: true }],
    );
    t.diagnostic(`failover, renewal and join without ${down}: done`);
    if (down === "east") break;
    site.machines.heal();
    site.boot(down);
    await site.untilHealthy(up);
  }
  site.hasPassed = true;
});

test("secrets restrict removes the CA keys from the witness of a running older installation, and keeps its users", {
  skip,
}, async () => {
  using site = new Installation(["west", "east", "north"]);
  await site.machines.connect(site.home);
  await site.init("--no-start");
  // As 0.3.0 left it.
  for (const name of ["admin.pub", "passwords.key"]) rmSync(join(site.files("west").secrets, name));
  await site.init();
  await site.join("west", "east");
  assert.equal((await site.try("west", "secrets", "restrict")).code, 5);
  await site.join("west", "north");
  await site.run("north", ...addUser);
  const witness = site.files("north").secrets;
  assert.deepEqual(keysIn(witness), ["trust/authority.key", "etcd-ca.key"]);
  await until(() => existsSync(join(site.files("west").secrets, "trust/required")), "TLS is required");

  await site.run("north", "secrets", "restrict");
  assert.deepEqual([keysIn(witness), keysIn(site.files("east").secrets)], [[], keyFiles]);
  await assertAdministrationRefused(site, accessTo(site, witness), "HOLDFAST_REQUEST_FORBIDDEN");
  assert.match((await site.run("north", "users", "list")).stdout, /on-call/);
  for (const step of ["rotate authority", "retire authority", "rotate replicator"])
    await site.run("east", "secrets", ...step.split(" "));
  assert.deepEqual(keysIn(witness), []);
  assert.deepEqual(passwordsOn(site, "north"), {
    replicator: passwordsOn(site, "west").replicator,
    isWitness: true,
  });
  await untilWitnessStreams(site, "north");
  assert.equal((await site.untilHealthy("north")).primary?.member, "pg-west");
  site.hasPassed = true;
});

test("a witness that ran init deletes its CA keys, and keeps replication credentials only while walCopy is configured", {
  skip,
}, async () => {
  using site = new Installation(["west", "east", "north"]);
  await site.machines.connect(site.home);
  const at = (name: string) => `${name}=${site.machines.address(name)}`;
  await site.run(
    "north",
    "init",
    "--name",
    "shop",
    "--region",
    at("west"),
    "--region",
    at("east"),
    "--witness",
    at("north"),
  );
  for (const host of ["west", "east"]) await site.join("north", host);
  const witness = site.files("north").secrets;
  await until(() => keysIn(witness).length === 0, "the witness has deleted its keys");
  const original = join(site.home, "original.yaml");
  writeFileSync(original, running(site).text);

  await site.apply("west", (topology) => topology.set("DataStore", { walCopy: undefined }));
  await until(() => !("replicator" in passwordsOn(site, "north")), "the witness has no password");
  assert.deepEqual(await certificatesIssuedTo(site, witness), ["agent north"]);
  await site.run("west", "apply", original, "--yes");
  await untilWitnessStreams(site, "west");
  site.hasPassed = true;
});

async function assertAdministrationRefused(
  site: Installation,
  access: ReturnType<typeof accessTo>,
  code: string,
) {
  const { text, topology } = running(site);
  const by = "test";
  const requests: readonly ((client: AgentClient) => Promise<unknown>)[] = [
    (client) =>
      client.changeTopology({ act: "apply", text, after: topology.digest, confirmWithinMs: 0, by, why: "" }),
    (client) =>
      client.changePeople({ act: "add", name: "extra", kind: "person", tokenForMs: 0, ...admin, by }),
    (client) => client.breakGlass({ by, why: "a permission test", forMs: 60_000 }),
    (client) => client.changeSecrets({ act: "rotate", name: "token", after: 0, by }),
  ];
  for (const request of requests) await assert.rejects(AgentClient.ask(access, request), { code });
}

/** Requests every certificate of the first topology, and an operator's. */
async function certificatesIssuedTo(site: Installation, secretsDir: string): Promise<readonly string[]> {
  const topology = compileFor("holdfast.yaml", readFileSync(site.files("west").topology, "utf8"));
  assert.ok(typeof topology !== "string");
  const key = generateKeyPairSync("ec", { namedCurve: "P-256" }).publicKey;
  const issued: string[] = [];
  for (const { identity } of [
    ...["west", "east", "north"].flatMap((host) => certificatesOf(topology, host)),
    { identity: { topology: "shop", region: "west", role: "member", name: "pg-west" } } as const,
    { identity: { topology: "shop", region: "any", role: "operator", name: "north" } } as const,
  ])
    await requestCertificate(
      topology,
      secretsDir,
      { identity, hosts: [] },
      String(key.export({ type: "spki", format: "pem" })),
    ).then(
      (certificate) => {
        assert.ok(new X509Certificate(certificate).publicKey.equals(key));
        issued.push(`${identity.role} ${identity.region}`);
      },
      (error: AggregateError) =>
        assert.deepEqual(
          error.errors.map(({ code }) => code),
          Array(2).fill("HOLDFAST_REQUEST_FORBIDDEN"),
        ),
    );
  return issued;
}

/** Records and a session with every signature that the witness's files can make. */
async function assertStoreWritesIgnored(site: Installation) {
  const { topology, text } = running(site);
  const witness = site.files("north").secrets;
  const signer = adminSignerOf(new SecretsDirectory(witness));
  const nextText = new TopologyEdits(site, text).set("DataStore", { walCopy: undefined }).text;
  const next = compileFor(site.files("west").topology, nextText);
  assert.ok(typeof next !== "string");
  const [token, at, expiry] = ["hfp_of-the-witness", Date.now(), Date.now() + 3_600_000];
  const tokens = [{ id: "1", hash: digest(token), until: expiry }];
  const records = {
    [recordKeys.people]: {
      ...noUsers,
      number: 9,
      accounts: [{ name: "extra", kind: "person", ...admin, tokens }],
    },
    [recordKeys.topology]: {
      schema: 1,
      next: packTopology(nextText, 1, next.digest, signer),
      before: packTopology(text, 0, topology.digest, signer),
      by: "test",
      at,
      regions: [],
      reached: 0,
      wellForMs: 0,
      silentMs: 0,
      confirmWithinMs: 0,
      ended: { how: "kept", because: "", at },
    },
  };
  const store = await openStore(topology, witness, 5000);
  try {
    for (const [key, record] of Object.entries(records))
      assert.equal(
        (await store.compareAndSwap(key, 0, JSON.stringify(record), AbortSignal.timeout(5000))).kind,
        "succeeded",
      );
  } finally {
    await store.close();
  }
  const access = accessTo(site, witness);
  const view = () => AgentClient.ask(access, (client) => client.topology());
  await until(
    async () => /not signed/.test((await view()).rollout?.problem ?? ""),
    "west has refused the topology",
  );
  assert.equal((await view()).digest, topology.digest);
  const session = {
    id: "1",
    how: "break-glass",
    name: "extra",
    grant: admin,
    ofAccount: false,
    why: "",
    at,
    until: expiry,
  } as const;
  for (const bearer of [token, createSessionToken(session, signer)])
    await assert.rejects(
      AgentClient.ask({ ...access, token: bearer }, (client) => client.me()),
      { code: "HOLDFAST_REQUEST_UNAUTHENTICATED" },
    );
}

async function assertExpiredCertificatesRenewed(site: Installation) {
  const authority = readCa(trustDirectoryOf(site.files("west").secrets));
  assert.ok(authority);
  const trust = trustDirectoryOf(site.files("north").secrets);
  for (const wanted of certificatesOf(running(site).topology, "north")) {
    const { key, certificate } = await issueLeaf(authority, wanted, Date.now() - 40 * 86_400_000);
    replaceFile(join(trust, leafFileOf(wanted.identity)), key + certificate);
    await until(() => !needsRenewal(trust, wanted), `${leafFileOf(wanted.identity)} is renewed`);
  }
}

/** Requests a WAL copy that does not exist, so an admitted agent gets status 404. */
async function walStatus(site: Installation, from: string, to: string): Promise<number | undefined> {
  const read = (name: string) => readFileSync(join(site.files(from).secrets, name), "utf8");
  const pair = read(`trust/agent-${from}.pem`);
  const headers = { authorization: `Bearer ${read("token").trim()}`, "content-type": "application/json" };
  const options = {
    method: "POST",
    headers,
    ca: read("trust/authority.pem"),
    key: pair,
    cert: pair,
    agent: false,
  };
  const sent = httpsRequest(`https://${site.machines.address(to)}:7400/v1/peer/wal`, options);
  const [response] = await once(sent.end(JSON.stringify({ copy: "none", from: 0, length: 1 })), "response");
  return response.resume().statusCode;
}

/** As a pod with a new volume. It then exits, because its file of client settings is missing. */
async function assertEdgeRenewsAtStart(site: Installation, secretsDir: string) {
  const [file, stateDir] = [join(site.home, "edge.yaml"), join(site.home, "edge-state")];
  writeFileSync(file, running(site).text.replaceAll(site.stateDir("west"), stateDir));
  const leaf = join(trustDirectoryOf(secretsDir), "edge-edge-east.pem");
  rmSync(leaf);
  const { stderr } = await holdfast([
    "edge",
    "run",
    `--topology=${file}`,
    "--region=east",
    `--state-dir=${stateDir}`,
    `--secrets-dir=${secretsDir}`,
    `--clients=${file}.missing`,
  ]);
  assert.ok(existsSync(leaf), stderr);
}
