/** Invitations, between a host that invites and one that is invited, over real sockets. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { freePort } from "../../../src/adapters/adapters.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import {
  idOf,
  invitationsIn,
  invitationValidityMs,
  writeInvitation,
} from "../../../src/agent/process/join/invitations.ts";
import { inviterCertificate } from "../../../src/agent/process/join/inviter-certificate.ts";
import { startJoinServer } from "../../../src/agent/process/join/join-server.ts";
import type { JoinResponse } from "../../../src/agent/process/join/protocol.ts";
import { writeSecretsBundle } from "../../../src/agent/process/secrets-bundle.ts";
import { callInviter, pinIn } from "../../../src/cli/setup/inviter.ts";
import { makeSecret, readToken, type Token, writeToken } from "../../../src/cli/setup/token.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { version } from "../../../src/core/model/version.ts";
import { until } from "../../edge/parts/edges.ts";
import { timedRuntime } from "../../runtime/runtimes.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const home = temporaryDirectory();
const secretsDir = join(home, "secrets");
const topology = {
  name: "shop",
  regions: [{ name: "east", agent: {} }],
  dataStores: [],
} as unknown as Topology;
const guest = "a-host-of-its-own";
let address = { host: "127.0.0.1", port: 0 };
let pin = "";
let end = () => {};
const logged: string[] = [];

/** A token whose invitation is valid for `forMs`. */
function invite(forMs = invitationValidityMs): Token {
  const secret = makeSecret();
  const until = Date.now() + forMs;
  writeInvitation(invitationsIn(home), secret, { region: "east", listen: address, until });
  return { address, secret, pin };
}

function becauseOf(answer: JoinResponse): string {
  return answer.kind === "refused" ? answer.because : assert.fail(`it was let in: ${answer.kind}`);
}

before(async () => {
  const port = await freePort();
  address = { host: "127.0.0.1", port };
  mkdirSync(join(secretsDir, "trust"), { recursive: true });
  for (const name of ["token", "etcd-ca.key", "etcd-cert.pem", "trust/authority.pem", "trust/agent-west.pem"])
    writeFileSync(join(secretsDir, name), `text of ${name}`);
  pin = pinIn(await inviterCertificate(home, "shop", "west"));
  const welcoming = new AbortController();
  end = () => welcoming.abort();
  startJoinServer(
    timedRuntime({ clock: systemClock, log: (_level, text) => void logged.push(text) }, welcoming.signal),
    {
      topology,
      topologyText: "the topology",
      region: "west",
      stateDir: home,
      secretsDir,
      log: (_level, text) => void logged.push(text),
      clusterVersion: () => "0.9.0",
      needs: () => Promise.reject(new Error("the control store does not answer")),
    },
  );
  const first = invite();
  const answers = () => callInviter(first, { guest, step: "look" }).then(Boolean, () => false);
  await until(answers, "the host responds to the hosts that it invited", 20_000);
});
after(() => {
  end();
});

test("an invited host gets the topology and the secrets, but not the inviter's process certificates", async () => {
  const token = invite();
  const seen = await callInviter(token, { guest, step: "look" });
  assert.deepEqual(seen.kind === "seen" && [seen.region, seen.topology], ["east", "the topology"]);
  const welcome = await callInviter(token, { guest, step: "take" });
  assert.ok(welcome.kind === "welcome");
  assert.deepEqual(Object.keys(welcome.secrets).sort(), ["etcd-ca.key", "token", "trust/authority.pem"]);
  const there = join(home, "there");
  writeSecretsBundle(there, welcome.secrets);
  assert.equal(readFileSync(join(there, "trust/authority.pem"), "utf8"), "text of trust/authority.pem");
  assert.throws(() => writeSecretsBundle(there, { "../outside": "" }), /outside of the secrets directory/);
});

test("an invitation is valid for one host, which may retry, and only until it expires", async () => {
  const token = invite();
  assert.equal((await callInviter(token, { guest, step: "take" })).kind, "welcome");
  assert.equal((await callInviter(token, { guest, step: "take" })).kind, "welcome");
  const other = { guest: "another-host", step: "take" } as const;
  assert.match(
    becauseOf(await callInviter(token, other)),
    /used at \d\d:\d\d UTC, and can be used only once; .*holdfast invite east/,
  );
  assert.match(becauseOf(await callInviter(invite(-1), other)), /was valid until \d\d:\d\d UTC/);
  assert.match(
    becauseOf(await callInviter({ ...token, secret: makeSecret() }, other)),
    /does not know this invitation/,
  );
});

test("a host below the feature level is refused, and may use its invitation after an upgrade", async () => {
  const token = invite();
  for (const older of [undefined, "0.4.0"])
    assert.equal(
      (await callInviter(token, { guest: "an-older-host", step: "take", version: older })).kind,
      "refused",
    );
  assert.equal((await callInviter(token, { guest, step: "take" })).kind, "welcome");
});

test("only one of two hosts that use an invitation concurrently is admitted", async () => {
  const token = invite();
  const guests = Array.from({ length: 8 }, (_, index) => `host-number-${index}`);
  const answers = await Promise.all(guests.map((one) => callInviter(token, { guest: one, step: "take" })));
  assert.equal(answers.filter(({ kind }) => kind === "welcome").length, 1);
});

test("an eavesdropper can read nothing, and an impostor at the address learns nothing", async () => {
  const token = invite();
  const received: Buffer[] = [];
  const sockets = new Set<Socket>();
  const between = createServer((client) => {
    const server = connect(address);
    for (const socket of [client, server]) sockets.add(socket.on("error", () => undefined));
    client.on("data", (bytes: Buffer) => received.push(bytes)).pipe(server);
    server.on("data", (bytes: Buffer) => received.push(bytes)).pipe(client);
  });
  const port = await new Promise<number>((resolve) => {
    between.listen(0, "127.0.0.1", () => resolve((between.address() as { port: number }).port));
  });
  try {
    const there = { ...token, address: { host: "127.0.0.1", port } };
    assert.equal((await callInviter(there, { guest, step: "take" })).kind, "welcome");
    const all = Buffer.concat(received).toString("latin1");
    assert.ok(1000 < all.length);
    for (const secret of [token.secret, "text of token"]) assert.ok(!all.includes(secret));
    const wrong = callInviter({ ...there, pin: "00".repeat(16) }, { guest, step: "take" });
    await assert.rejects(wrong, { code: "HOLDFAST_INVITER_UNKNOWN" });
  } finally {
    for (const socket of sockets) socket.destroy();
    between.close();
  }
});

test("a host that disconnects during link measurement does not crash the inviting agent", async () => {
  const { secret } = invite();
  const body = JSON.stringify({ secret, guest, step: "load", version });
  const headers = { "content-type": "application/json", "content-length": body.length };
  const sent = request({ ...address, method: "POST", headers, rejectUnauthorized: false });
  // It stops reading first, so that the other side blocks.
  sent.on("response", (response) => response.once("readable", () => setTimeout(() => sent.destroy(), 100)));
  sent.on("error", () => undefined).end(body);
  await until(async () => logged.includes("could not respond to a joining host"), "it has noticed", 20_000);
  assert.equal((await callInviter(invite(), { guest, step: "look" })).kind, "seen");
});

test("a truncated token is rejected, and a token's secret is stored in no file", () => {
  const token = invite();
  const text = writeToken(token);
  assert.deepEqual(readToken(` ${text}\n`), token);
  for (let at = 0; at < text.length; at++) {
    const typed = text[at] === "A" ? "B" : "A";
    // The last character has unused bits.
    if (at < text.length - 1)
      assert.equal(readToken(text.slice(0, at) + typed + text.slice(at + 1)), null, text);
    assert.equal(readToken(text.slice(0, at)), null);
  }
  const folder = invitationsIn(home);
  assert.ok(readdirSync(folder).includes(`${idOf(token.secret)}.json`));
  for (const file of readdirSync(folder))
    assert.ok(!readFileSync(join(folder, file), "utf8").includes(token.secret));
});
