/**
 * Secret changes propagate to all regions through the control store, and the status shows what they wait for.
 */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import {
  isSignedBy,
  makeTrust,
  openStore,
  readTrust,
  revokeLocally,
  SecretsDirectory,
  signerOf,
  trustDirectoryOf,
} from "../../../src/adapters/adapters.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import type { AgentParts } from "../../../src/agent/parts.ts";
import { renewTableSignature } from "../../../src/agent/store/sign-table.ts";
import type { RoutingTable, SignedTable } from "../../../src/core/model/routing.ts";
import type { SecretsBody } from "../../../src/core/model/secrets.ts";
import { startSecrets } from "../../../src/features/secrets/controller.ts";
import type { Store } from "../../../src/ports/store.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = temporaryDirectory();
const soon = () => AbortSignal.timeout(5000);
let store: Store;
before(async () => {
  const path = join(root, "store.db");
  store = await openStore({ ...threeRegions(), store: { kind: "embedded", path } }, root, 2000);
});
after(() => store.close());

function keeperOf(name: string, parts: AgentParts) {
  const runtime = manualRuntime(parts);
  const keeper = startSecrets(runtime, threeRegions(), name, {
    ...parts,
    renewTableSignature: (signal) => renewTableSignature(parts, signal),
  });
  return { ...keeper, hear: runtime.hear, look: runtime.look };
}

/** `refuses`: its edge's response to every notice. */
function region(name: string, from?: SecretsDirectory) {
  const folder = join(root, name);
  if (from) cpSync(from.directory, folder, { recursive: true });
  const secrets = new SecretsDirectory(folder);
  const edge = { refuses: "" };
  const log: string[] = [];
  const parts = {
    clock: systemClock,
    store,
    secrets,
    members: new Map(),
    planes: { trust: async () => (edge.refuses === "" ? [] : [`edge-${name}: ${edge.refuses}`]) },
    sign: (table: RoutingTable) => signerOf(secrets.signingKey)(table),
    isSigned: (signed: SignedTable) => isSignedBy(secrets.verifyingKeys, signed),
    log: (_: string, text: string) => log.push(text),
  };
  return {
    secrets,
    parts,
    edge,
    log,
    keeper: keeperOf(name, parts as unknown as AgentParts),
  };
}

async function hearAll(...others: readonly ReturnType<typeof region>[]): Promise<void> {
  const record = await store.get("secrets", soon());
  assert.ok(record);
  for (const { keeper } of others) {
    keeper.hear(record);
    await keeper.look();
  }
}

const ask = (act: SecretsBody["act"], name: SecretsBody["name"], after: number): SecretsBody => ({
  act,
  name,
  after,
  by: "ann",
});

test("a secret change reaches every region, a concurrent one is rejected, and a host with foreign secrets is told to copy them", async () => {
  const west = region("west");
  const north = region("north", west.secrets);
  north.edge.refuses = "it is of an older version";
  const stranger = region("stranger");
  assert.deepEqual(await west.keeper.change(ask("rotate", "app", 0), soon()), {
    kind: "answered",
    number: 1,
    because: "",
  });
  const late = await north.keeper.change(ask("rotate", "replicator", 0), soon());
  assert.ok(late.kind === "refused");
  assert.match(late.problem.detail, /expects change 0, but the latest is 1 \("rotate app" by ann\)/);
  await hearAll(north, stranger);
  assert.deepEqual(north.secrets.postgres, west.secrets.postgres);
  assert.match((await stranger.keeper.view()).problem, /copy the whole directory/);
  assert.deepEqual(
    (await north.keeper.view()).waitsFor,
    [],
    "a password is nothing that an edge has to know of",
  );
});

test("an edge's rejection of a key is reported, and the routing table is re-signed with the new key", async () => {
  const [west, north] = [region("west"), region("north")];
  const table = { schema: 1, generation: 1, epoch: 1, stores: {}, services: {}, digest: "d" };
  const text = JSON.stringify(west.secrets.signingKey && signerOf(west.secrets.signingKey)(table as never));
  assert.equal((await store.compareAndSwap("routing", 0, text, soon())).kind, "succeeded");

  north.edge.refuses = "it is of an older version";
  await west.keeper.change(ask("rotate", "signing-key", 1), soon());
  await hearAll(north);
  assert.deepEqual((await north.keeper.view()).waitsFor, ["edge-north: it is of an older version"]);
  north.edge.refuses = "";
  const before = west.secrets.keyId;
  await west.keeper.change(ask("rotate", "signing-key", 2), soon());
  assert.notEqual(west.secrets.keyId, before);
  await hearAll(north);
  const signed = JSON.parse((await store.get("routing", soon()))?.value ?? "") as SignedTable;
  assert.equal(signed.keyId, west.secrets.keyId);
  assert.ok(isSignedBy([north.secrets.signingKey.publicKey], signed));
  assert.deepEqual(signed.table, table);
});

test("a revocation made on one host during a store outage reaches all regions", async () => {
  const west = region("west-alone");
  await makeTrust(trustDirectoryOf(west.secrets.directory), "orders");
  const north = region("north-alone", west.secrets);
  const before = await store.get("secrets", soon());
  if (before) await store.compareAndSwap("secrets", before.revision, null, soon());
  let isAway = true;
  const its = {
    get: (...asked: Parameters<Store["get"]>) =>
      isAway ? Promise.reject(new Error("it is away")) : store.get(...asked),
    compareAndSwap: store.compareAndSwap.bind(store),
  };
  const parts = { ...west.parts, store: its } as unknown as AgentParts;
  const alone = keeperOf("west", parts);
  const certificates = [{ serial: "4ABC", process: "edge edge-west" }];
  assert.equal(await revokeLocally(west.secrets.directory, certificates, 1), "");
  await alone.look();
  const listOf = ({ secrets }: typeof west) => readTrust(trustDirectoryOf(secrets.directory)).revoked;
  assert.deepEqual([listOf(west).includes("4ABC"), listOf(north)], [true, ""]);
  isAway = false;
  await alone.look();
  assert.deepEqual(west.secrets.locallyRevoked, []);
  await hearAll(north);
  assert.match(listOf(north), /^# 4ABC edge edge-west, since /);
  assert.match(listOf(west), /^# 4ABC edge edge-west, since /);
});
