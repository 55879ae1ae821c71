/** Which commands of `commands.yaml` get a unit, and what the agent says while one is missing. */
import assert from "node:assert/strict";
import { chmodSync, chownSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { findCommand } from "../../src/adapters/adapters.ts";
import { commandUnits } from "../../src/cli/command-units.ts";
import { readAccounts } from "../../src/host/accounts.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const file = join(temporaryDirectory(), "commands.yaml");
const ownUid = process.getuid?.() ?? 0;
const job = { run: ["/bin/true"], as: "daemon" };

function unitsFor(commands: unknown, { mode = 0o644, owner = ownUid } = {}) {
  writeFileSync(file, JSON.stringify(commands));
  chmodSync(file, mode);
  // The agent is not `nobody`, who appears to own every file of root in a user namespace.
  return commandUnits(file, "bin", owner);
}

test("only a command of another account gets units, and never one of root", () => {
  const { units, problems } = unitsFor({
    job,
    own: { ...job, as: "bin" },
    plain: { run: job.run },
    admin: { ...job, as: "root" },
    "../path": job,
  });
  assert.deepEqual(
    units?.map((unit) => unit.file),
    ["holdfast-command-job.socket", "holdfast-command-job@.service"],
  );
  assert.match(units?.[0]?.text ?? "", /^SocketUser=bin\nSocketMode=0600$/m);
  assert.match(units?.[1]?.text ?? "", /^User=daemon$/m);
  assert.equal(problems.length, 2);
});

test("a file that another user could have written, or an invalid one, changes no unit", () => {
  assert.equal(unitsFor({ job }, { owner: ownUid + 1 }).units, null);
  assert.equal(unitsFor({ job }, { mode: 0o664 }).units, null);
  for (const wrong of [
    { directory: "srv" },
    { environment: { "A B": "" } },
    { environment: { HOLDFAST_EPOCH: "" } },
  ])
    assert.equal(unitsFor({ job: { ...job, ...wrong } }).units, null);
  assert.deepEqual(unitsFor({ own: { run: job.run } }, { owner: ownUid + 1 }), { units: [], problems: [] });
});

test("a command gets no unit if the agent could replace its program", () => {
  const directory = temporaryDirectory();
  const agent = readAccounts().find(({ uid, name }) => (ownUid ? uid === ownUid : name === "nobody"));
  assert.ok(agent);
  chownSync(directory, agent.uid, -1);
  unitsFor({ job: { ...job, run: [join(directory, "bin/job")] }, other: { ...job, directory } });
  const { units, problems } = commandUnits(file, agent.name, ownUid);
  assert.deepEqual([units, problems.length], [[], 2]);
});

test("each change of a definition changes its socket", () => {
  const changes = [
    {},
    { run: ["/bin/false"] },
    { as: "nobody" },
    { directory: "/srv" },
    { environment: { A: "b" } },
  ];
  const sockets = changes.map(
    (change) =>
      /^ListenStream=.*/m.exec(unitsFor({ job: { ...job, ...change } }).units?.[0]?.text ?? "")?.[0],
  );
  assert.equal(new Set(sockets).size, changes.length);
});

test("the agent refuses a command of another account that has no unit", () => {
  unitsFor({ job });
  const agent = ownUid || (readAccounts().find(({ name }) => name === "nobody")?.uid ?? 0);
  assert.match(JSON.stringify(findCommand(file, "job", agent)), /no current unit that runs it as daemon/);
});
