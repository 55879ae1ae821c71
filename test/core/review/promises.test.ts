/**
 * Each reassuring statement in the status is tested against a situation in which it is false, and must be
 * absent there.
 */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { describeArchive } from "../../../src/core/model/archive-text.ts";
import { failbackWaitText, type ServiceView, type StatusView } from "../../../src/core/model/status.ts";
import { conditionsOf } from "../../../src/core/review/conditions.ts";
import { operatorActionTexts } from "../../../src/core/review/situation.ts";
import { about, led, lost, member, regions, unprotected, whole } from "./worlds.ts";

const silent = (name: string, more = {}) =>
  regions.map((one) => (one.name === name ? { ...one, agentAlive: false, beatMsAgo: 9000, ...more } : one));
const unled = { ...led, primary: null, unledMs: 2000 };
const returning = (because?: string) => ({
  ...whole,
  dataStores: [
    {
      ...led,
      members: [
        ...led.members,
        member("pg-west", "west", { state: "rejoining", ...(because && { because, isFailing: true }) }),
      ],
    },
  ],
});

const handedOver = (more = {}) => {
  const former = member("pg-west", "west", { state: "stopped", streaming: false, epoch: 2, ...more });
  return { ...whole, dataStores: [{ ...led, members: [...led.members, former] }] };
};

/** The primary's disk is full. `copy`: overrides for the other member. */
const full = (copy = {}) => ({
  ...led,
  stalled: "the disk of pg-east is full",
  members: led.members.map((one) =>
    one.name === "pg-east"
      ? { ...one, remarks: [{ key: "disk", code: "disk-full", urgency: "page" as const, text: "disk full" }] }
      : { ...one, ...copy },
  ),
});

/** There is no primary, and a service responds in west, unless `more` overrides that. */
const reading = (more: Partial<ServiceView> = {}): StatusView => ({
  ...whole,
  dataStores: [unled],
  services: [
    { name: "shop", mode: "rw", level: 0, levelName: "", levels: 0, order: null, targets: ["west"], ...more },
  ],
});

/** Statement -> a status in which it appears, and statuses in which it would be false. */
const worlds: Readonly<Record<string, readonly [StatusView, ...(readonly StatusView[])]>> = {
  "Customers are served": [
    whole,
    { ...whole, dataStores: [unled] },
    { ...whole, dataStores: [{ ...led, stalled: "the disk of pg-east is full" }] },
    { ...whole, storeSeenMsAgo: null },
    { ...whole, regions: silent("east") },
  ],
  "Writes to orders go to east": [
    whole,
    { ...whole, dataStores: [{ ...led, frozen: true }] },
    { ...whole, dataStores: [full()] },
    { ...whole, regions: silent("east") },
  ],
  "Reads are served by": [
    reading(),
    reading({ isDown: true }),
    reading({ mode: "off" }),
    reading({ down: [{ region: "west", seenBy: ["east"] }] }),
    { ...reading(), regions: silent("west") },
    { ...reading(), isStoreLost: true },
    { ...reading(), dataStores: [{ ...unled, members: [member("pg-west", "west", { state: "absent" })] }] },
  ],
  "No action is needed before morning": [
    lost,
    { ...lost, isStoreLost: true, storeSeenMsAgo: 30_000 },
    { ...lost, dataStores: [unled] },
  ],
  "No action is needed yet": [
    { ...whole, dataStores: [unled] },
    { ...whole, dataStores: [{ ...unled, unledMs: 61_000 }] },
  ],
  "north takes over writes to orders if": [
    { ...whole, regions: silent("east") },
    { ...whole, regions: silent("east"), dataStores: [{ ...led, takeover: unprotected }] },
  ],
  "takes over writes to orders: ": [
    { ...whole, dataStores: [full()] },
    { ...whole, dataStores: [{ ...full(), takeover: unprotected }] },
    { ...whole, dataStores: [full({ streaming: false })] },
  ],
  "another region takes over writes to orders if it can": [
    { ...whole, dataStores: [unled] },
    { ...whole, dataStores: [{ ...unled, asks: { kind: "approval", awaits: [] } }] },
    {
      ...whole,
      dataStores: [unled],
      regions: silent("east").map((one) => ({ ...one, agentAlive: one.name === "west" })),
    },
  ],
  "rejoins once its agent runs and is reachable": [
    { ...whole, regions: silent("west") },
    { ...whole, regions: silent("west", { hasAgent: false }) },
    { ...whole, regions: silent("west", { beatMsAgo: null }) },
  ],
  "becomes a standby again": [returning(), returning("rejoin of pg-west failed: no space")],
  "pg-west becomes a standby again": [
    handedOver(),
    handedOver({ because: "its tablespace is not mounted" }),
    handedOver({ epoch: 3 }),
    { ...handedOver(), mode: "observe" },
  ],
  [failbackWaitText]: [
    { ...whole, dataStores: [{ ...led, holding: `pg-west ${failbackWaitText} for 600 s` }] },
    {
      ...whole,
      dataStores: [{ ...led, holding: "pg-west gets its role back when an operator requests it" }],
    },
  ],
  "will have more information once it reaches the control store": [
    { ...whole, isStoreLost: true, storeSeenMsAgo: 3000 },
    whole,
  ],
};

/** Statements tested in other files: part of the statement -> the title of the test that falsifies it. */
const elsewhere: Readonly<Record<string, string>> = {
  "are served by": "a primary without streaming standbys is not shown as serving",
  "takes over": "the takeover forecast reflects the failover mode and the replication mode",
  "every acknowledged write":
    "the status promises no zero data loss while a role commits without waiting for a standby",
  "loses at most": "the takeover forecast reflects the failover mode and the replication mode",
  "go to other regions": "a service available in only one region goes down with that region",
  "continues in": "with etcd, losing a second region of three stops writes",
  "nothing is lost":
    "a decision that needs an operator comes first, with the lossless option before the lossy one",
  "loses nothing": "a suggestion to accept data loss names the hosts whose return would avoid it",
  "No write is lost": "dialogs describe only effects that hold in the current state",
  "live from": "a status delayed by a slow link is not shown as live, and a new one is fetched",
  "customers would not notice": "with etcd, losing a second region of three stops writes",
  "agent alive": "an agent's report is shown as stale once its next heartbeat is overdue",
  "Resolved: the alert":
    "the console loads as three files, offers to accept data loss only when the agent advises it, and offers no action while the agent is unresponsive",
  "Existing rows are not changed": "a rejoined member reports its diverged transactions and their tables",
};

const textOf = (view: StatusView) => {
  const account = about(view);
  return `${account.customers.text}; ${operatorActionTexts[account.you]}; ${[...account.byItself, ...(account.writes ?? [])].join("; ")}`;
};

for (const [sentence, [holds, ...fails]] of Object.entries(worlds))
  test(`"${sentence}" appears only when it is true`, () => {
    assert.ok(textOf(holds).includes(sentence), textOf(holds));
    for (const world of fails) assert.ok(!textOf(world).includes(sentence), textOf(world));
  });

test("every reassuring statement in the source has a test case that falsifies it", () => {
  const promising =
    /\b(takes? [^"`]*over|once its host|becomes a standby|(?:are|is) served\b(?! again)|before morning|needed yet|loses (?:nothing|at most)|[Nn]o write is lost|[Nn]othing is lost|to other regions|every acknowledged write|answered by|will have more information|its role back|is past|Resolved:|Existing rows are not changed|continues in|live from|customers would not notice|agent alive)/;
  const denying =
    /\b(not know|do not take over|NOT served|no (?:member|region)|noSuccessorText|nobody(?! would notice)|not responding|serves nothing now|may take over|which Holdfast does not run|not served|loses \$)/;
  const known = [...Object.keys(worlds), ...Object.keys(elsewhere)];
  const sources = [
    "src/core/review/{situation,served,verdict}.ts",
    "src/core/model/status.ts",
    "src/agent/status/{served-by,outlook}.ts",
    "src/console/{main,now,actions,decisions,regions,data}.ts",
  ];
  const loose = globSync(sources).flatMap((path) =>
    readFileSync(path, "utf8")
      .split("\n")
      .filter((line) => !/^\s*(\/?\*|\/\/)/.test(line) && promising.test(line) && /["`>]/.test(line))
      .filter(
        (line) =>
          !denying.test(line) &&
          !known.some((part) => line.replaceAll(/\$\{[^}]+\}/g, "orders").includes(part)),
      )
      .map((line) => `${path}: ${line.trim()}`),
  );
  assert.deepEqual(loose, []);
  const tests = globSync("test/**/*.test.ts")
    .filter((path) => !path.endsWith("review/promises.test.ts"))
    .map((path) => readFileSync(path, "utf8"));
  for (const title of Object.values(elsewhere))
    assert.ok(
      tests.some((text) => text.includes(title)),
      title,
    );
});

test("an unresponsive region is not named as the next possible loss", () => {
  const gone = regions.map((one) => (one.name === "east" ? { ...one, isGone: true } : one));
  assert.match(about(lost).until, /^if east failed too/);
  assert.doesNotMatch(about({ ...whole, regions: gone }).until, /east/);
});

test("a failed base backup raises a warning, and is not shown as in progress", () => {
  const undone = "no base backup of orders in /srv/archive: no space left";
  const archive = {
    dataStore: "orders",
    place: "near",
    by: "west",
    from: null,
    completeAt: 1,
    behindMs: 0,
    problem: "",
    restoreMs: null,
    restoreWithinMs: null,
    proof: null,
    undone: { kind: "back-up", text: undone } as const,
  };
  assert.deepEqual(describeArchive(archive, 2, String), [{ text: `archive near: ${undone}`, isBad: true }]);
  const [span] = describeArchive({ ...archive, from: 59_568, behindMs: 0 }, 70_000, (at) =>
    new Date(at).toISOString(),
  );
  assert.match(
    span?.text ?? "",
    /from 1970-01-01T00:01:00Z/,
    "no moment before the first is called restorable",
  );
  const [early] = describeArchive({ ...archive, from: 59_568, behindMs: 20_000 }, 70_000, String);
  assert.doesNotMatch(early?.text ?? "", /restorable/, "no span ends before it begins");
  for (const from of [null, 1]) {
    const found = conditionsOf({ ...whole, archives: [{ ...archive, from }] });
    assert.equal(found.find(({ text }) => text === undone)?.severity, "warning");
  }
});
