/** What earlier releases have stored opens whole. `test/formats/write-stored.ts` has written the fixtures with their code. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, existsSync, globSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { zstdDecompressSync } from "node:zlib";
import pg from "pg";
import * as adapters from "../../../src/adapters/adapters.ts";
import { findOsUser } from "../../../src/adapters/postgres/server/os-user.ts";
import { MemberFile } from "../../../src/adapters/postgres/server/storage/member-file.ts";
import { demandRecord } from "../../../src/agent/history/demand.ts";
import { compileFor, readStoredTopology } from "../../../src/agent/process/stored-topology.ts";
import { decodeRecord } from "../../../src/agent/store/decode.ts";
import { readKit, unpackKit } from "../../../src/cli/setup/kit.ts";
import { parseAuditEntry, verifyAuditCopies } from "../../../src/core/auth/chain.ts";
import { decodeEntry } from "../../../src/core/machine/observers/recording.ts";
import { splitKey } from "../../../src/core/model/record.ts";
import { verifyTable } from "../../../src/edge/table/signature.ts";
import { readRoute, readSignedTable } from "../../../src/edge/table/table-schema.ts";
import { readAlertRecord } from "../../../src/features/alerts/record.ts";
import { parseArchiveRecord } from "../../../src/features/archive/record.ts";
import { usersRecordSchema } from "../../../src/features/auth/users.ts";
import { dataRequirements, hostCheck } from "../../../src/features/host-checks/record.ts";
import { decodeOperations } from "../../../src/features/operations/record.ts";
import { readRun } from "../../../src/features/plans/record.ts";
import { createTopologyReader, decodeRollout } from "../../../src/features/rollout/record.ts";
import { decodeSnapshot } from "../../../src/features/store-recovery/record.ts";
import { reportShape } from "../../../src/features/traffic-failover/records.ts";
import { FencerStateFile } from "../../../src/fencer/state-file.ts";
import { incrementalBinDir } from "../../adapters/postgres/lab.ts";
import { holdfast } from "../../cli/run.ts";
import { archiveIn, members, rowCount } from "../../formats/installation.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const fixtures = new URL("../../formats/stored/", import.meta.url);
const signal = AbortSignal.timeout(280_000);
const clock = { now: () => performance.now(), wall: () => Date.now() };

const parsedBy = (schema: { parse(value: unknown): object }) => (text: string) => ({
  schema: 1,
  ...schema.parse(JSON.parse(text)),
});

/** The readers of the records that `decodeRecord` leaves to a feature, by the start of their key. */
const readers: Readonly<Record<string, (text: string) => unknown>> = {
  alarm: readAlertRecord,
  archive: parseArchiveRecord,
  audit: parseAuditEntry,
  demand: parsedBy(demandRecord),
  "host-check": parsedBy(hostCheck),
  operations: decodeOperations,
  people: parsedBy(usersRecordSchema),
  requirements: parsedBy(dataRequirements),
  topology: decodeRollout,
  traffic: parsedBy(reportShape),
};

for (const name of readdirSync(fixtures)) {
  const version = name.replace(".tar.zst", "");
  const home = temporaryDirectory();
  const input = zstdDecompressSync(readFileSync(new URL(name, fixtures)));
  execFileSync("tar", ["-x", "--no-same-owner", "-C", home], { input });
  chmodSync(home, 0o755);
  const read = (path: string) => readFileSync(join(home, path), "utf8");
  const find = (pattern: string) => globSync(pattern, { cwd: home });
  const stored: { home: string; records: Record<string, string> } = JSON.parse(read("stored.json"));
  const secretsDir = join(home, "west/etc/secrets");
  const compile = (text: string) => compileFor(join(home, "west/etc/holdfast.yaml"), text);
  const topology = compile(read("west/etc/holdfast.yaml"));
  if (typeof topology === "string") throw new Error(`the topology of ${version}: ${topology}`);
  const store = topology.dataStores[0]?.name ?? "";

  test(`every record in the control store of ${version} opens with all its fields, and its signatures hold`, async () => {
    const secrets = new adapters.SecretsDirectory(secretsDir);
    for (const [key, text] of Object.entries(stored.records)) {
      const [prefix] = splitKey(key);
      if (prefix === "run") {
        const run = readRun(text, adapters.recordSignerOf(secrets));
        assert.partialDeepStrictEqual(run, { kind: "read", isKnown: true });
        continue;
      }
      const decoded = decodeRecord(key, text);
      const record = decoded.kind === "decoded" ? decoded.record : readers[prefix]?.(text);
      assert.partialDeepStrictEqual({ [key]: record }, { [key]: JSON.parse(text) });
    }
    assert.ok(stored.records[`lease/${store}`]);
    if (topology.store.kind === "embedded") {
      const sqlite = await adapters.openStore(topology, secretsDir, 5000);
      const lease = await sqlite.get(`lease/${store}`, signal).finally(() => sqlite.close());
      assert.equal(JSON.parse(lease?.value ?? "").epoch, 2);
      return;
    }
    const seal = adapters.adminSignerOf(secrets);
    const { open } = createTopologyReader({ compile: async (text) => compile(text), seal });
    const { before, next } = decodeRollout(stored.records.topology ?? "") ?? assert.fail();
    assert.partialDeepStrictEqual(await open(before), { topology: { mode: "auto" } });
    assert.partialDeepStrictEqual(await open(next), { topology: { mode: "approve" } });
  });

  test(`the files of the hosts of ${version} open`, async () => {
    for (const member of members) {
      const dataDir = join(home, "west/state", member);
      const owner = { topology: topology.name, store, member, account: findOsUser(undefined) };
      const written = JSON.parse(read(`west/state/${member}.holdfast/member.json`));
      assert.partialDeepStrictEqual((await MemberFile.open({ dataDir, ...owner })).state, written);
    }
    const [fencerFile = ""] = find("east/state/fencer-*.state.json");
    const { stateFile, saved } = await FencerStateFile.open(join(home, fencerFile));
    await stateFile.close();
    assert.partialDeepStrictEqual(saved, { state: { epoch: 2 } });

    const tables = find("west/state/edge-*/**/table-*.json");
    assert.ok(tables.length > 0);
    for (const path of tables) {
      const table = readSignedTable(read(path));
      assert.ok(table.kind === "parsed", path);
      assert.equal(verifyTable(table.signed, adapters.loadOrMakeSecrets(secretsDir).publicKeys), "");
      for (const [service, route] of Object.entries(table.signed.table.services))
        assert.equal(readRoute(service, route).kind, "parsed");
    }
    const lines = (path: string) => read(path).trimEnd().split("\n");
    assert.deepEqual(
      lines("east/state/journal.jsonl")
        .map((line) => decodeEntry(line))
        .filter(({ kind }) => kind === "malformed"),
      [],
    );
    for (const path of find("*/state/store-snapshot.json")) assert.ok(decodeSnapshot(read(path)));
    if (version === "0.1.0") return;

    assert.equal(readStoredTopology(join(home, "east/state"))?.text, read("next.yaml"));
    const copies = find("*/state/audit/audit.jsonl").map((path) => ({ region: path, lines: lines(path) }));
    assert.deepEqual([copies.length, verifyAuditCopies(copies, adapters.digest)], [3, []]);
    assert.partialDeepStrictEqual(readers.people?.(read("west/state/people.json")), {
      accounts: [{ name: "on-call" }],
    });
  });

  if (existsSync(join(home, "shop.kit")))
    test(`the kit of ${version} has the topology, the secrets and the archive's key`, () => {
      const kit = readKit(join(home, "shop.kit"), []);
      assert.partialDeepStrictEqual(compile(kit.topology), { digest: topology.digest });
      assert.deepEqual(kit.files, { [join(stored.home, "archive.key")]: read("archive.key") });
      const unpacked = temporaryDirectory();
      unpackKit({ secrets: kit.secrets, files: {} }, unpacked, null);
      for (const file of ["token", "postgres.json", "holdfast.key", "trust/authority.key"])
        assert.equal(readFileSync(join(unpacked, file), "utf8"), read(`west/etc/secrets/${file}`));
    });

  const binDir = version === "0.9.0" ? incrementalBinDir : "/usr/lib/postgresql/15/bin";
  const skip = !existsSync(binDir) && `needs ${binDir}: scripts/install-test-parts.sh`;

  if (existsSync(join(home, "archive")))
    test(`the archive of ${version} is intact, and restores the rows of both its timelines`, {
      skip,
    }, async () => {
      const place = archiveIn(home);
      const verified = await adapters.verifyArchive(place, () => undefined, signal);
      assert.deepEqual([verified.damages, verified.keyless], [[], []]);
      const { backups } = await adapters.readCatalogue(place, signal);
      assert.equal(backups.length, find("archive/*/backups/*.json").length);
      const folder = join(home, "restored");
      mkdirSync(folder);
      const plan = await adapters.planRestore(place, null, signal);
      const request = { place, plan, folder, binDir, runAs: undefined, clock, onProgress: () => undefined };
      await using server = (await adapters.restoreFromArchive(request, signal)).server;
      const client = new pg.Client({
        host: server.socketDir,
        port: 5432,
        user: "holdfast",
        database: "shop",
      });
      await client.connect();
      const { rows } = await client.query("select n from kept order by n").finally(() => client.end());
      assert.deepEqual(
        rows,
        Array.from({ length: rowCount }, (_, index) => ({ n: index + 1 })),
      );
    });

  for (const backup of find("backups/*/2*"))
    test(`the local backup of ${version} passes a restore test`, { skip }, async () => {
      const { code, stdout, stderr } = await holdfast([
        "backup",
        "test",
        join(home, backup),
        "--pg-bin",
        binDir,
        "--scratch",
        home,
      ]);
      assert.equal(code, 0, stdout + stderr);
    });
}
