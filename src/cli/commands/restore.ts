/** `holdfast restore`: a data store as it was at a moment, from its archive. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Command, Option } from "commander";
import {
  beginWithRestored,
  copyTable,
  endForGood,
  openPlace,
  planRestore,
  prepareFolder,
  type RestorePlan,
  readAppPassword,
  requireEmpty,
  restoreFromArchive,
  systemClock,
  verifyArchive,
} from "../../adapters/adapters.ts";
import { describeEstimate, describeProgress, restoreMs, usualRates } from "../../core/archive/estimate.ts";
import type { RestoreRates } from "../../core/model/archive.ts";
import { describeSize, describeSpan } from "../../core/model/describe.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { defaultDatabase } from "../../core/model/postgres.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { bounded } from "../bounded.ts";
import { complain, orComplain, tokenFile } from "../connect.ts";
import { exit, exitWith } from "../exit.ts";
import { parseMoment } from "../moment.ts";
import { fromHere, secretsDir } from "../place.ts";
import { regionsHere } from "../regions-here.ts";
import { askAndFollow } from "../request.ts";
import { parseSpan } from "../span.ts";
import { statusOf } from "../status-of.ts";
import { defaultFile } from "../topology-file.ts";
import { runningOrComplain } from "../topology-in-force.ts";

interface Options {
  readonly topology: string;
  readonly secretsDir: string;
  readonly to?: WallMs | "latest";
  readonly plan?: boolean;
  readonly beside?: boolean;
  readonly from?: string;
  readonly folder: string;
  readonly table?: string;
  readonly as?: string;
  readonly into?: string;
  readonly end?: boolean;
  readonly asFirst?: boolean;
  readonly inPlace?: boolean;
  readonly back?: boolean;
  readonly why?: string;
  readonly tokenFile?: string;
  readonly verify?: boolean;
  readonly pgBin?: string;
  readonly pgUser?: string;
  readonly within: number;
}

/** Beside the restored data, for the commands that come after. */
interface Beside {
  readonly store: string;
  readonly to: string;
  readonly socketDir: string;
  readonly port: number;
}

interface Chosen {
  readonly place: ReturnType<typeof openPlace>;
  readonly plan: RestorePlan;
  /** Of the last trial restore, if an agent tells them. */
  readonly rates: RestoreRates;
}

const besideFile = "beside.json";
const ways = {
  ...{ beside: "--beside", inPlace: "--in-place", asFirst: "--as-first", back: "--back" },
  ...{ table: "--table", end: "--end", verify: "--verify" },
};
const dayMs = 24 * 3_600_000;

export function register(program: Command): void {
  program
    .command("restore")
    .description(
      "start a copy of a data store as it was at a moment, beside the real one, and copy tables back; or let the data store itself begin again there",
    )
    .argument("[data-store]", "data store; may be omitted if there is only one")
    .option("--to <moment>", "14:03, 2026-12-23 14:03:20, 10m ago, or latest", (text) => parseMoment(text))
    .option("--plan", "only say what would be done, how long it takes, and what would be missing")
    .option("--beside", "start a copy beside the real data store; the default")
    .option("--table <name>", "copy this table from the restored copy to the primary")
    .option(
      "--as <name>",
      "with --table: its name there; default: its own, or with _restored if that is taken",
    )
    .option("--into <url>", "with --table: postgres://… of the primary; default: as app, through an edge")
    .option("--end", "stop the copy and remove it")
    .option(
      "--as-first",
      "after the loss of every member: the data store begins with the restored data, on the member of this host",
    )
    .option(
      "--in-place",
      "the data store itself begins again as it was at that moment, in all regions; takes two people",
    )
    .option("--back", "undo the last restore in place: begin again with what it has set aside")
    .option("--why <text>", "with --in-place or --back: reason, recorded with the request")
    .option("--verify", "read everything in the archive, and say what is missing or altered")
    .option("--from <place>", "place of the archive; default: the first that can")
    .option(
      "--folder <folder>",
      "where the copy goes, below a folder of the data store's name",
      fromHere,
      "/var/lib/holdfast/restored",
    )
    .addOption(new Option("--topology <file>", "topology file").env("HOLDFAST_TOPOLOGY").default(defaultFile))
    .addOption(secretsDir("folder with the agents' passwords"))
    .addOption(tokenFile())
    .option(
      "--pg-bin <folder>",
      "folder of PostgreSQL's programs; default: the same as an agent uses",
      fromHere,
    )
    .option(
      "--pg-user <name>",
      "user to run PostgreSQL as, if this runs as root; default: the same as an agent uses",
    )
    .addOption(
      new Option("--within <span>", "time limit, such as 2h").argParser(parseSpan).default(dayMs, "24h"),
    )
    .action(run);
}

async function run(named: string | undefined, options: Options): Promise<void> {
  const [one, other] = Object.entries(ways).filter(
    ([name]) => options[name as keyof typeof ways] !== undefined,
  );
  if (one && other)
    return complain(`${one[1]} and ${other[1]} do different things: give one of them`, exit.usage);
  // They would be carried out.
  if (options.plan && one && ["--table", "--end", "--back"].includes(one[1]))
    return complain(`--plan goes with --to, and not with ${one[1]}: nothing was done`, exit.usage);
  const topology = runningOrComplain(options.topology)?.topology;
  if (!topology) return;
  const store = storeOrComplain(topology, named);
  if (!store) return;
  const places = store.archive?.places.map(({ name }) => name) ?? [];
  if (options.from !== undefined && !places.includes(options.from))
    return complain(`there is no place ${options.from}; the archive has ${places.join(", ")}`, exit.usage);
  const folder = join(resolve(options.folder), store.name);
  if (options.end) return orComplain(() => end(folder));
  if (options.table !== undefined) return orComplain(() => copyBack(topology, store, folder, options));
  if (options.verify)
    return bounded(
      options.within,
      `reading the archive of ${store.name}`,
      "HOLDFAST_ARCHIVE_PLACE",
      (signal) => verify(store, options, signal),
    );
  if (options.back) return askInPlace(store, null, options);
  if (options.to === undefined)
    return complain("say to which moment, such as --to 14:03 or --to latest", exit.usage);
  if (options.inPlace && options.to === "latest")
    return complain("say to which earlier moment, such as --to 14:03", exit.usage);
  const to = options.to === "latest" ? null : options.to;
  await bounded(options.within, `the restore of ${store.name}`, "HOLDFAST_RESTORE_FAILED", (signal) =>
    options.asFirst
      ? restoreAsFirst(topology, store, to, options, signal)
      : options.inPlace
        ? restoreInPlace(topology, store, to, options, signal)
        : restore(topology, store, folder, to, options, signal),
  );
}

/** The agents carry it out, whether or not this command goes on. */
async function restoreInPlace(
  topology: Topology,
  store: DataStore,
  to: WallMs | null,
  options: Options,
  signal: AbortSignal,
): Promise<void> {
  const chosen = await choose(topology, store, to, options, signal);
  tellPlan(store, chosen, "the host of the primary");
  say(
    `${store.name} goes on meanwhile. Then writes pause for some seconds, and all regions go on from that moment. What was written after it is kept beside the data of the primary, until "holdfast restore ${store.name} --back" begins with it again or a person removes it`,
  );
  if (!options.plan) await askInPlace(store, to, options);
}

async function askInPlace({ name }: DataStore, to: WallMs | null, options: Options): Promise<void> {
  const { why = "", topology, tokenFile: file } = options;
  if (why === "") return complain("say why, for those who read the record later: --why <text>", exit.usage);
  await askAndFollow(
    { kind: "restore", dataStore: name, toRegion: null, restore: { to, from: options.from ?? null } },
    { topology, why, wait: true, ...(file !== undefined && { tokenFile: file }) },
  );
}

function storeOrComplain({ dataStores }: Topology, named: string | undefined): DataStore | null {
  const archived = dataStores.filter(({ archive }) => archive !== undefined);
  const found = archived.filter(({ name }) => named === undefined || name === named);
  const [only] = found;
  if (only && found.length === 1) return only;
  const names = archived.map(({ name }) => name).join(", ");
  if (names === "")
    complain(
      "no data store of the topology has an archive: add spec.archive to it, and wait for its first base backup",
      exit.invalid,
    );
  else
    complain(`choose a data store with an archive: ${names}`, found.length > 1 ? exit.usage : exit.invalid);
  return null;
}

async function restore(
  topology: Topology,
  store: DataStore,
  folder: string,
  to: WallMs | null,
  options: Options,
  signal: AbortSignal,
): Promise<void> {
  if (existsSync(join(folder, besideFile)) && !options.plan)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${folder} has a copy already: look at it, or remove it with "holdfast restore ${store.name} --end"`,
    );
  const chosen = await choose(topology, store, to, options, signal);
  const until = tellPlan(store, chosen, folder);
  say(`missing will be what was written after that moment. The real ${store.name} goes on unchanged`);
  if (options.plan) return;
  const { server, copyMs, recoveryMs } = await carryOut(chosen, folder, options, signal);
  const beside: Beside = { store: store.name, to: until, socketDir: server.socketDir, port: server.port };
  writeFileSync(join(folder, besideFile), `${JSON.stringify(beside)}\n`);
  process.stdout.write(
    [
      `${store.name} as it was at ${until} runs beside the real one, after ${describeSpan(copyMs + recoveryMs)} (last commit: ${chosen.plan.stop.lastCommitAt ?? "none near it"})`,
      `look at it:         psql -h ${server.socketDir} -U holdfast ${defaultDatabase}`,
      `copy a table back:  holdfast restore ${store.name} --table NAME`,
      `remove it:          holdfast restore ${store.name} --end`,
      "",
    ].join("\n"),
  );
}

async function restoreAsFirst(
  topology: Topology,
  store: DataStore,
  to: WallMs | null,
  options: Options,
  signal: AbortSignal,
): Promise<void> {
  const here = await regionsHere(topology, options.secretsDir);
  const member = store.members.find(({ region }) => here?.has(region) ?? true);
  if (!member)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `this host has no member of ${store.name}: run the command on the host of ${store.members.map(({ name }) => name).join(" or ")}`,
    );
  await requireEmpty(member);
  const chosen = await choose(topology, store, to, options, signal);
  const until = tellPlan(store, chosen, member.dataDir);
  say(
    `${store.name} begins with it on ${member.name}, and the other members copy it. Missing will be what was written after that moment`,
  );
  if (options.plan) return;
  const folder = await prepareFolder(member, options.pgUser);
  const { server } = await carryOut(chosen, folder, options, signal);
  await beginWithRestored({ server, folder, member, runAs: options.pgUser }, signal);
  process.stdout.write(
    `${member.name} has ${store.name} as it was at ${until}. Start the agents of all regions, or let the other hosts join: ${member.name} becomes the first primary then, and the others copy it\n`,
  );
}

/** Resolves with the moment, for people. */
function tellPlan(store: DataStore, { place, plan, rates }: Chosen, into: string): string {
  const { backup, segments, segmentBytes, to, stop } = plan;
  const walBytes = segments.length * segmentBytes;
  const estimateMs = restoreMs({ bytes: backup.bytes, walBytes }, rates);
  const until = to === null ? (stop.lastCommitAt ?? "the end of the archive") : new Date(to).toISOString();
  say(
    `${store.name} as it was at ${until}, from ${place.title}: the base backup ${backup.name} (${describeSize(backup.bytes)}) and ${describeSize(walBytes)} of WAL, into ${into}; about ${describeEstimate(estimateMs)}`,
  );
  return until;
}

function carryOut(chosen: Chosen, folder: string, { pgBin, pgUser }: Options, signal: AbortSignal) {
  const request = { ...chosen, folder, binDir: pgBin, runAs: pgUser, clock: systemClock };
  return restoreFromArchive(
    { ...request, onProgress: (progress) => say(describeProgress(progress)) },
    signal,
  );
}

async function verify(store: DataStore, { from }: Options, signal: AbortSignal): Promise<void> {
  const { places = [], keyFile } = store.archive ?? {};
  for (const one of places.filter(({ name }) => from === undefined || name === from)) {
    const place = openPlace(one, store.name, keyFile);
    const { backups, bytes, segments, damages } = await verifyArchive(place, say, signal);
    const what = `${one.name}: ${backups} base backups (${describeSize(bytes)}) and ${segments} segments of WAL`;
    process.stdout.write(
      damages.length === 0
        ? `${what}, all whole\n`
        : `${what}, DAMAGED:\n${damages.map(({ file, because }) => `  ${file}: ${because}\n`).join("")}`,
    );
    if (damages.length > 0) exitWith(exit.damaged);
  }
}

/** The first place that can, unless one is named. */
async function choose(
  topology: Topology,
  store: DataStore,
  to: WallMs | null,
  { from, secretsDir }: Options,
  signal: AbortSignal,
) {
  const { places = [], keyFile } = store.archive ?? {};
  const wanted = places.filter(({ name }) => from === undefined || name === from);
  const failures: string[] = [];
  for (const one of wanted) {
    const place = openPlace(one, store.name, keyFile);
    try {
      return await provenPlan(topology, store, one.name, place, to, secretsDir, signal);
    } catch (error) {
      signal.throwIfAborted();
      failures.push(error instanceof Error ? error.message : String(error));
    }
  }
  throw new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", failures.join("; "));
}

/** The newest writes are archived within this time. */
const archivedWithinMs = 30_000;

/** An archive that ends before the moment must not look like one in which nothing was written since. */
async function provenPlan(
  topology: Topology,
  store: DataStore,
  name: string,
  place: ReturnType<typeof openPlace>,
  to: WallMs | null,
  secretsDir: string,
  signal: AbortSignal,
): Promise<Chosen> {
  const giveUpAt = performance.now() + archivedWithinMs;
  for (let isTold = false; ; isTold = true) {
    const status = await statusOf(topology, join(secretsDir, "token"));
    const sight = status?.archives?.find((one) => one.dataStore === store.name && one.place === name);
    const completeAt = sight?.completeAt ?? null;
    const plan = await planRestore(place, to, signal);
    if (plan.isProven || to === null || (completeAt !== null && to <= completeAt))
      return { place, plan, rates: sight?.rates ?? usualRates };
    if (giveUpAt < performance.now())
      throw new HoldfastError(
        "HOLDFAST_RESTORE_IMPOSSIBLE",
        `${place.title} ends before ${new Date(to).toISOString()}: its last commit is from ${plan.stop.lastCommitAt ?? "before its base backup"}, and ${completeAt === null ? "no agent says that nothing was written since" : `it is complete up to ${new Date(completeAt).toISOString()}`}. "--to latest" restores all that it has`,
      );
    if (!isTold) say(`waiting until ${place.title} has everything up to that moment`);
    await sleep(1000, undefined, { signal });
  }
}

async function copyBack(
  topology: Topology,
  store: DataStore,
  folder: string,
  options: Options,
): Promise<void> {
  const beside = besideIn(folder, store);
  const edge = topology.edges.map(({ tcp }) => tcp[store.name]).find((address) => address !== undefined);
  if (options.into === undefined && edge === undefined)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `no edge has a listener for SQL clients of ${store.name}: name the primary with --into`,
    );
  const into =
    options.into ??
    `postgres://app:${encodeURIComponent(readAppPassword(options.secretsDir))}@${edge?.host}:${edge?.port}/${defaultDatabase}`;
  const { table, rows, remark } = await copyTable(
    {
      ...{ socketDir: beside.socketDir, port: beside.port, table: options.table ?? "" },
      ...{ as: options.as ?? null, into },
    },
    AbortSignal.timeout(options.within),
  );
  process.stdout.write(
    `${table} is there, with ${rows} rows as of ${beside.to}. Its triggers, policies and grants were not copied${remark && `. ${remark}`}\n`,
  );
}

function besideIn(folder: string, { name }: DataStore): Beside {
  const path = join(folder, besideFile);
  if (existsSync(path)) return JSON.parse(readFileSync(path, "utf8")) as Beside;
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `there is no restored copy in ${folder}: make one with "holdfast restore ${name} --to 14:03"`,
  );
}

async function end(folder: string): Promise<void> {
  if (!existsSync(join(folder, "restore.json")))
    throw new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", `there is no restored copy in ${folder}`);
  await endForGood(join(folder, "data"));
  for (const name of ["data", "wal", "socket", besideFile, "restore.json"])
    rmSync(join(folder, name), { recursive: true, force: true });
  process.stdout.write(`the copy in ${folder} is removed\n`);
}

function say(text: string): void {
  process.stderr.write(`${text}\n`);
}
