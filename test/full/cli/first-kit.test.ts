/** `init --archive` leaves an encrypted archive and a kit, which alone restore every row although the newest backup is damaged. */
import assert from "node:assert/strict";
import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { generateIdentity } from "age-encryption";
import { openDestination, planRestore } from "../../../src/adapters/adapters.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { findProgram } from "../../../src/host/find-program.ts";
import {
  askerFor,
  copierFor,
  digestOf,
  SeededChanges,
} from "../../adapters/postgres/archive/seeded-changes.ts";
import { Hosts, tokensIn } from "../../cli/hosts.ts";
import { holdfast, type Run } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";

const addresses = { west: "127.0.24.1", east: "127.0.24.2", north: "127.0.24.3" } as const;
const members = ["pg-west", "pg-east"];
const hosts = new Hosts(addresses);
after(() => hosts.remove(members));

const { home, configDir, stateDir } = hosts;
const secretsDir = join(configDir("west"), "secrets");
const env = {
  HOLDFAST_TOPOLOGY: join(configDir("west"), "holdfast.yaml"),
  HOLDFAST_TOKEN_FILE: join(secretsDir, "token"),
};
const attempt = (...args: string[]) => holdfast(args, { cwd: home, env, timeoutMs: 200_000 });
const readStatus = async (): Promise<StatusView> => JSON.parse((await attempt("status", "--json")).stdout);

function succeeded(run: Run): Run {
  assert.equal(run.code, 0, run.stdout + run.stderr);
  return run;
}

const loginTo = (member: string) => () => {
  const [, , , port, host] = readFileSync(join(stateDir("west"), member, "postmaster.pid"), "utf8").split(
    "\n",
  );
  return { host, port: Number(port), user: "holdfast" };
};

test("the kit of init restores every row, although the newest backup is damaged", {
  skip: findProgram("etcd") === null && "needs etcd",
  timeout: 600_000,
}, async (t) => {
  const [archive, kit] = [join(home, "archive"), join(home, "shop.kit")];
  mkdirSync(archive);
  const regions = `--region west=${addresses.west} --region east=${addresses.east} --witness north=${addresses.north}`;
  const begun = succeeded(
    await hosts.on(
      "west",
      "init",
      "--name",
      "shop",
      ...regions.split(" "),
      "--here",
      "west",
      "--archive",
      archive,
    ),
  );
  renameSync(join(configDir("west"), "shop.kit"), kit);
  assert.equal(statSync(kit).mode & 0o777, 0o600);
  for (const host of ["east", "north"] as const)
    succeeded(await hosts.on(host, "join", tokensIn(begun).get(host) ?? ""));
  await eventually(
    "the first backup exists",
    90_000,
    async () => Boolean((await readStatus()).archives?.[0]?.from),
    2000,
  );

  const ask = askerFor(loginTo("pg-west"));
  const changes = new SeededChanges(ask);
  await changes.begin();
  await changes.truncateAndCopy(copierFor(loginTo("pg-west")));
  succeeded(await attempt("backup", "now"));
  await changes.round();
  const expected = await digestOf(ask);
  const writtenAt = Date.now();
  const isKitOutdated = (view: StatusView) => conditionsOf(view).some(({ key }) => key === "archive/kit");
  assert.equal(isKitOutdated(await readStatus()), false);
  // It only decrypts so far, so the kit still opens everything.
  appendFileSync(join(secretsDir, "archive.key"), `${await generateIdentity()}\n`);
  await eventually(
    "the status names the new key, and everything is archived",
    60_000,
    async () => {
      const view = await readStatus();
      return isKitOutdated(view) && writtenAt < (view.archives?.[0]?.completeAt ?? 0);
    },
    2000,
  );

  await hosts.end(members);
  // The last directory in base/ may be that of a backup which was interrupted.
  const to = { kind: "folder", region: "east", path: archive } as const;
  const place = openDestination({ name: "main", to }, "shop-db", join(secretsDir, "archive.key"));
  const newest = (await planRestore(place, null, t.signal)).backup.name;
  t.diagnostic(`${newest} of ${readdirSync(join(archive, "shop-db/base")).join(", ")}`);
  for (const lost of ["west", "east", "north"]) rmSync(join(home, lost), { recursive: true });
  const piece = join(archive, "shop-db/base", newest, "base.tar.000002.zst.age");
  // As on a failing disk, the size and the time stay.
  const { atime, mtime } = statSync(piece);
  writeFileSync(
    piece,
    readFileSync(piece).map((byte, at, all) => (at === all.length - 1 ? byte ^ 1 : byte)),
  );
  utimesSync(piece, atime, mtime);

  // The archive is on the host of east, and the topology has the directories of the host that wrote it.
  const again = succeeded(await hosts.on("west", "init", "--kit", kit, "--here", "east"));
  t.diagnostic(
    succeeded(await attempt("restore", "--to", "latest", "--as-first", "--secrets-dir", secretsDir)).stderr,
  );
  assert.deepEqual(readdirSync(join(archive, "shop-db/damage")), [`pieces.${newest}.json`]);
  succeeded(await hosts.on("east", "join", tokensIn(again).get("west") ?? ""));
  succeeded(await hosts.on("north", "join", tokensIn(again).get("north") ?? ""));
  assert.deepEqual(await digestOf(askerFor(loginTo("pg-east"))), expected);
  await eventually(
    "the new agents page, and replace the backup",
    90_000,
    async () => {
      const view = await readStatus();
      const pages = conditionsOf(view).some(
        ({ key, severity }) => key.endsWith("/damage") && severity === "error",
      );
      return pages && view.archives?.[0]?.damage?.isReplaced === true;
    },
    2000,
  );
});
