/** `init` and `join` on a host that is not empty report what is in their way, and leave it unchanged. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { discover } from "../../../src/adapters/adapters.ts";
import { exit } from "../../../src/cli/exit.ts";
import { withRootPrograms } from "../../../src/cli/root-path.ts";
import { isUnused } from "../../../src/cli/setup/survey.ts";
import { makeSecret, writeToken } from "../../../src/cli/setup/token.ts";
import { composed } from "../../agent/three-regions.ts";
import { holdfast } from "../../cli/run.ts";
import { runHere } from "../../cli/run-here.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const home = temporaryDirectory();
const [configDir, stateDir] = [join(home, "etc"), join(home, "state")];
const place = ["--config-dir", configDir, "--state-dir", stateDir, "--no-start"];

test("init refuses to use the control store of an earlier installation", async () => {
  mkdirSync(join(stateDir, "etcd", "member"), { recursive: true });
  const regions = [
    "--region",
    "west=127.0.23.1",
    "--region",
    "east=127.0.23.2",
    "--witness",
    "north=127.0.23.3",
  ];
  const { code, stderr } = await runHere(["init", "--name", "shop", ...regions, "--here", "west", ...place]);
  assert.equal(code, exit.refused, stderr);
  assert.match(stderr, /has the control store of an earlier installation: move the directory away/);
  assert.ok(!existsSync(configDir));
});

test("root's sbin directories are added to a PATH that lacks them", () => {
  assert.equal(withRootPrograms("/usr/bin:/bin"), "/usr/bin:/bin:/usr/local/sbin:/usr/sbin:/sbin");
  assert.equal(withRootPrograms("/sbin:/usr/bin"), "/sbin:/usr/bin:/usr/local/sbin:/usr/sbin");
});

const skip = process.getuid?.() !== 0 && "needs root";

test("a state directory from another host's disk is given to the local service user", { skip }, async () => {
  const [config, state] = [join(home, "moved", "etc"), join(home, "moved", "state")];
  const journal = join(state, "journal.jsonl");
  mkdirSync(state, { recursive: true });
  writeFileSync(journal, "");
  // This ID belonged to PostgreSQL's user on the old host, and belongs to "daemon" here.
  for (const path of [state, journal]) chownSync(path, 1, 1);
  const regions = ["--region=west=127.0.23.1", "--region=east=127.0.23.2", "--witness=north=127.0.23.3"];
  const folders = ["--config-dir", config, "--state-dir", state, "--no-start"];
  const { code, stderr } = await runHere([
    "init",
    "--name",
    "shop",
    ...regions,
    "--here",
    "west",
    ...folders,
  ]);
  assert.equal(code, exit.ok, stderr);
  assert.notEqual(statSync(journal).uid, 1);
  assert.equal(statSync(journal).uid, statSync(join(config, "secrets", "token")).uid);
});

test("init refuses to run next to the database of an earlier installation", async () => {
  const [config, state] = [join(home, "purged", "etc"), join(home, "purged", "state")];
  mkdirSync(join(state, "pg-west"), { recursive: true });
  writeFileSync(join(state, "pg-west", "PG_VERSION"), "15\n");
  const regions = ["--region=west=127.0.23.1", "--region=east=127.0.23.2", "--witness=north=127.0.23.3"];
  const folders = ["--config-dir", config, "--state-dir", state, "--no-start"];
  const { code, stderr } = await runHere([
    "init",
    "--name",
    "shop",
    ...regions,
    "--here",
    "west",
    ...folders,
  ]);
  assert.equal(code, exit.refused, stderr);
  assert.match(
    stderr,
    /pg-west has the database of an earlier installation.* move it and .*pg-west\.holdfast/,
  );
  assert.ok(!existsSync(config));
});

test("an installation after a purge gets its own first kit, and the earlier kit stays", async () => {
  const config = join(home, "again", "etc");
  const folders = ["--config-dir", config, "--state-dir", join(home, "again", "state")];
  const regions = ["--region=west=127.0.23.1", "--region=east=127.0.23.2", "--witness=north=127.0.23.3"];
  const kits = () => readdirSync(config).filter((name) => name.endsWith(".kit"));
  const init = async () => {
    const options = [
      "--name=shop",
      ...regions,
      "--here=west",
      "--archive",
      join(home, "archive"),
      "--no-start",
    ];
    const { code, stderr } = await runHere(["init", ...options, ...folders]);
    assert.equal(code, exit.ok, stderr);
  };
  await init();
  await init();
  assert.deepEqual(kits(), ["shop.kit"]);
  const earlier = readFileSync(join(config, "shop.kit"), "utf8");
  const purged = await holdfast(["server", "uninstall", "--purge", ...folders], { env: { HOME: home } });
  assert.equal(purged.code, exit.ok, purged.stderr);
  await init();
  assert.equal(kits().length, 2, purged.stdout);
  assert.equal(readFileSync(join(config, "shop.kit"), "utf8"), earlier);
  assert.doesNotMatch(purged.stdout, /not made by Holdfast/);
});

test("a cluster created by its package counts as unused until an object is created in it", async () => {
  const account = { name: "", uid: -1, gid: -1, switches: false };
  const { found } = await discover({ account });
  assert.ok(found);
  const folder = join(home, "cluster");
  mkdirSync(folder, { mode: 0o700 });
  // PostgreSQL refuses to run as root.
  const nobody = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : {};
  if (nobody.uid !== undefined) {
    chmodSync(home, 0o755);
    chownSync(folder, nobody.uid, nobody.gid);
  }
  const run = (program: string, ...args: readonly string[]) =>
    execFileSync(join(found.binDir, program), args, { ...nobody, cwd: "/", stdio: "ignore" });
  run("initdb", "--no-sync", "--username=me", "--pgdata", folder);
  assert.equal(isUnused(folder), true);
  run("pg_ctl", "start", "-w", "-D", folder, "-l", join(folder, "log"), "-o", `-k ${folder} -h ""`);
  try {
    run("psql", "-h", folder, "-U", "me", "-c", "create table orders (id int)", "postgres");
  } finally {
    run("pg_ctl", "stop", "-w", "-D", folder);
  }
  assert.equal(isUnused(folder), false);
});

test("init installs missing packages on request, and otherwise prints how to", async () => {
  // The distribution's tools are mocked: the test checks how the command uses their results.
  const programs = join(home, "programs");
  mkdirSync(programs);
  const install = `#!/bin/sh\necho "$@" >> ${programs}/asked\n[ $1 = update ] || /bin/ln -s /bin/true ${programs}/etcd\n`;
  writeFileSync(join(programs, "apt-get"), install, { mode: 0o755 });
  writeFileSync(join(programs, "apt-cache"), "#!/bin/sh\necho Candidate: 3.5.16-4\n", { mode: 0o755 });
  const place = ["--config-dir", join(home, "new", "etc"), "--state-dir", join(home, "new", "state")];
  const regions = ["--region=a=127.0.23.4", "--region=b=127.0.23.5", "--witness=c=127.0.23.6", "--here=c"];
  const init = (...more: readonly string[]) =>
    holdfast(["init", "--name", "shop", ...regions, ...place, "--no-start", ...more], {
      env: { PATH: programs },
      timeoutMs: 120_000,
    });
  const first = await init();
  assert.equal(first.code, exit.refused, first.stderr);
  assert.match(first.stderr, /lacks etcd: apt-get install -y etcd-server/);
  const second = await init("--install");
  assert.equal(second.code, exit.ok, second.stderr);
  assert.match(second.stdout, /found {4}etcd in/);
  assert.equal(
    readFileSync(join(programs, "asked"), "utf8"),
    "update\ninstall -y etcd-server etcd-client -o DPkg::Lock::Timeout=300\n",
  );
});

test("join explains why it stops when the host's region is unknown", async () => {
  mkdirSync(configDir);
  writeFileSync(join(configDir, "holdfast.yaml"), composed());
  const address = { host: "127.0.0.1", port: 1 };
  const token = writeToken({ address, secret: makeSecret(), pin: "00".repeat(16) });
  const { code, stderr } = await runHere(["join", token, ...place]);
  assert.equal(code, exit.refused, stderr);
  assert.match(stderr, /etc\/region does not name the region of this host: write REGION=NAME into that file/);
  assert.deepEqual(readdirSync(configDir), ["holdfast.yaml"]);
});

test("a host reports its missing state directory, and join recreates it", async () => {
  const kept = join(home, "kept");
  mkdirSync(kept);
  writeFileSync(join(kept, "holdfast.yaml"), composed());
  writeFileSync(join(kept, "region"), "REGION=west\n");
  const gone = join(home, "gone");
  const folders = ["--config-dir", kept, "--state-dir", gone];
  for (const command of [["run"], ["invite", "central"]]) {
    const { stderr } = await runHere([...command, ...folders]);
    assert.match(stderr, /^the state directory .*gone is missing: mount its disk.*"holdfast join"/);
    assert.ok(!existsSync(gone));
  }
  const token = writeToken({
    address: { host: "127.0.0.1", port: 1 },
    secret: makeSecret(),
    pin: "00".repeat(16),
  });
  const user = process.getuid?.() === 0 ? ["--user", "root"] : [];
  const { code, stderr } = await runHere(["join", token, ...folders, ...user, "--no-start"]);
  assert.equal(code, exit.ok, stderr);
  assert.ok(existsSync(gone));
});
