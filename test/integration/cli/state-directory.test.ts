/** The service user owns a host's files, even if the state directory is a link or on a new disk. */
import assert from "node:assert/strict";
import { chownSync, mkdirSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { findFreePorts } from "../../../src/adapters/adapters.ts";
import { storedTopologyName } from "../../../src/agent/process/stored-topology.ts";
import {
  chownToServiceUser,
  chownTree,
  filesIn,
  findUser,
  prepareHost,
  serviceUserOf,
  writeRegion,
} from "../../../src/cli/setup/host.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { holdfast } from "../../cli/run.ts";
import { folder } from "../../edge/parts/edges.ts";

const onlyRoot = { skip: process.getuid?.() !== 0 && "only root can give files to another user" };
const user = "nobody";
const account = () => findUser(user) ?? assert.fail(`there is no user ${user}`);

function hostIn(home: string) {
  const host = { configDir: join(home, "etc"), stateDir: join(home, "state") };
  const { secrets, token } = filesIn(host.configDir);
  mkdirSync(secrets, { recursive: true });
  writeFileSync(token, "token\n");
  return { ...host, token };
}

test("a new host whose state directory is a link gives its files to the service user", onlyRoot, () => {
  using home = folder();
  const host = hostIn(home.path);
  const [volume, kept] = [join(home.path, "volume"), join(home.path, "volume", "kept")];
  mkdirSync(kept, { recursive: true });
  // The volume has the user IDs of an earlier host.
  for (const path of [volume, kept]) chownSync(path, 61_001, 61_001);
  symlinkSync(volume, host.stateDir);
  prepareHost({ ...host, user });
  chownToServiceUser(host);
  assert.deepEqual(serviceUserOf(host.stateDir), account());
  for (const path of [host.token, volume, kept]) assert.equal(statSync(path).uid, account().uid, path);
});

const joinHost = ["join", "--no-start"];
for (const { name, command, entries, isGiven } of [
  { name: "join gives a new disk to the host's user", command: joinHost, entries: [], isGiven: true },
  { name: "join gives a lost directory to the host's user", command: joinHost, entries: null, isGiven: true },
  { name: "run gives a new disk to the host's user", command: ["server", "run"], entries: [], isGiven: true },
  {
    name: "a disk on which the agent has run as root stays root's",
    command: joinHost,
    entries: [storedTopologyName],
    isGiven: false,
  },
])
  test(name, onlyRoot, async () => {
    using home = folder();
    const host = hostIn(home.path);
    const { configDir, stateDir } = host;
    const [agent, origin, http, admin] = await findFreePorts(4);
    writeOneRegion(configDir, { name: "shop", leaseProfile: "fast", ports: { agent, origin, http, admin } });
    // For a host that the topology does not list, "run" exits instead of starting processes.
    writeRegion(host, command === joinHost ? "west" : "unlisted");
    chownTree(configDir, account());
    if (entries !== null) mkdirSync(join(stateDir, "lost+found"), { recursive: true });
    for (const entry of entries ?? []) writeFileSync(join(stateDir, entry), "");
    const run = await holdfast([...command, "--config-dir", configDir, "--state-dir", stateDir]);
    if (command === joinHost) assert.equal(run.code, 0, run.stderr);
    assert.deepEqual(serviceUserOf(stateDir), isGiven ? account() : null, run.stderr);
    assert.equal(statSync(host.token).uid, account().uid);
  });
