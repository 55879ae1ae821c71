/** The checks of a host, on real files. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { createCa, issueLeaf } from "../../../src/adapters/system/certificate-authority.ts";
import { firstStart, setTiming } from "../../../src/agent/process/etcd-settings.ts";
import { checkEtcdSize } from "../../../src/agent/process/host-checks/etcd-size.ts";
import { checkExpiry } from "../../../src/agent/process/host-checks/expiry.ts";
import { findUnmetRequirements } from "../../../src/agent/process/host-checks/requirements.ts";
import { makeKit, otherRequirements } from "../../../src/cli/setup/kit.ts";
import { refuseVersionChange } from "../../../src/core/archive/version-change.ts";
import { starterText } from "../../../src/core/config/starter.ts";
import { agentOf } from "../../../src/host/trust/identity.ts";
import { topologyOf } from "../../core/config/text.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = temporaryDirectory();

function put(name: string, content = ""): string {
  const path = join(root, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content, { mode: 0o755 });
  return path;
}

const regions = ["west", "east", "north"].map((name, index) => ({
  name,
  host: `10.0.0.${index + 1}`,
  votesOnly: name === "north",
}));
const text = starterText({
  name: "shop",
  mode: "auto",
  regions,
  servicePort: null,
  etcd: [],
  stateDir: "/var/lib/holdfast",
}).replace(
  "  members:",
  `  onRoleChange: [notify]
  archive: { keyFile: ${root}/archive.key, places: [{ name: near, to: { folder: { region: west, path: ${root}/archive } } }] }
  members:`,
);
const topology = topologyOf(text);
const secretsDir = dirname(put("secrets/token"));

test("each host requirement is reported until it is met, and the recovery kit contains or names it", async (t) => {
  const { PATH } = process.env;
  t.after(() => Object.assign(process.env, { PATH }));
  const pgBin = dirname(put("pg/bin/postgres", "#!/bin/sh\necho 'postgres (PostgreSQL) 16.4'"));
  process.env.PATH = pgBin;
  for (const name of ["bin/initdb", "share/extension/plpgsql.control"]) put(`pg/${name}`);
  const commandsFile = join(root, "commands.yaml");
  const data = (major: number) => ({ "shop-db": { major, extensions: ["postgis"] } });
  const unmet = async (name: string, major = 16) => {
    const all = await findUnmetRequirements(topology, data(major), {
      name,
      commandsFile,
      pgBin,
      runsEtcd: true,
    });
    return all.map(({ requirement }) => requirement.kind);
  };
  assert.deepEqual(await unmet("west"), ["directory", "extension", "hook", "file", "tool"]);
  assert.deepEqual(await unmet("east", 99), ["postgres", "hook", "file", "tool"]);
  assert.deepEqual(await unmet("north"), ["tool"]);

  for (const name of ["archive/file", "archive.key", "pg/bin/etcdctl", "pg/share/extension/postgis.control"])
    put(name);
  put("commands.yaml", `notify: { run: [/bin/sh]${process.getuid?.() === 0 ? ", as: nobody" : ""} }`);
  assert.deepEqual(await unmet("west"), []);

  const kit = makeKit(topology, text, { secretsDir, commandsFile, requirements: data(16) });
  assert.deepEqual(Object.keys(kit.files), [`${root}/archive.key`, commandsFile]);
  const named = otherRequirements(kit, topology, secretsDir).map((one) => one.split(" ").at(-1));
  assert.deepEqual(named, [`${root}/archive`, "16", "postgis", "notify"]);
});

test("a restore to another major version needs consent, and the programs on every member's host", () => {
  const refusal = (to: number, isAccepted: boolean, east: readonly number[]) => {
    const hosts = Object.entries({ east, north: [] }).map(([host, majors]) => ({
      host,
      majors,
      problems: [],
    }));
    return refuseVersionChange({
      store: topology.dataStores[0] ?? assert.fail(),
      from: 18,
      to,
      isAccepted,
      hosts,
    })?.code;
  };
  assert.equal(refusal(18, false, []), undefined);
  assert.equal(refusal(15, false, [15, 18]), "not-accepted");
  assert.equal(refusal(15, true, [18]), "not-installed");
  assert.equal(refusal(15, true, [15, 18]), undefined);
});

test("a CA raises an alert before it expires, although its leaf lasts longer; an unused CA does not", async () => {
  const dayMs = 86_400_000;
  const [unused, authority] = await Promise.all([createCa("old", dayMs), createCa("shop")]);
  const { certificate } = await issueLeaf(authority, {
    identity: agentOf("shop", "west"),
    hosts: [],
    forMs: 5000 * dayMs,
  });
  const trust = { leaf: certificate, authorities: unused.certificate + authority.certificate };
  const severities = async (daysLeft: number) =>
    (await checkExpiry("west", secretsDir, trust, Date.now() + (3650 - daysLeft) * dayMs)).map(
      ({ severity }) => severity,
    );
  assert.deepEqual(await Promise.all([91, 89, 8, -1].map(severities)), [
    [],
    ["warning"],
    ["error"],
    ["error"],
  ]);
});

test("etcd's size raises an alert from half of its quota", async () => {
  const severity = async (megabytes: number, settings = "") => {
    put("etcd", settings);
    truncateSync(put("state/etcd/member/snap/db"), megabytes * 2 ** 20);
    return (await checkEtcdSize("west", secretsDir, join(root, "state")))[0]?.severity;
  };
  assert.deepEqual(
    [await severity(1023), await severity(1024), await severity(1700)],
    [undefined, "warning", "error"],
  );
  assert.equal(await severity(1700, `ETCD_QUOTA_BACKEND_BYTES=${2 ** 33}\n`), undefined);
});

test("etcd's timing follows the lease profile, unless an operator has set it", () => {
  const timed = (settings: string, profile: "cautious" | "balanced") => {
    const file = put("etcd", settings);
    setTiming(file, profile);
    return readFileSync(file, "utf8");
  };
  const initial = `${firstStart([], "new")}\n`;
  const cautious = timed(initial, "cautious");
  assert.match(cautious, /^ETCD_ELECTION_TIMEOUT=3000$/m);
  assert.deepEqual([timed(cautious, "cautious"), timed(cautious, "balanced")], [cautious, initial]);
  const own = `${initial}ETCD_ELECTION_TIMEOUT=2000\n`;
  assert.equal(timed(own, "cautious"), own);
});
