/** `holdfast status`: show which region serves, which member is primary, and what happens if that region fails now. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import type { Todo } from "../../core/model/account.ts";
import type { ArchiveView } from "../../core/model/archive.ts";
import { describeArchive } from "../../core/model/archive-text.ts";
import { describeSpan, formatDuration } from "../../core/model/describe.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { heardOf, lifeOf } from "../../core/model/life.ts";
import { howToSettle } from "../../core/model/loss.ts";
import { isInMaintenance, isUnserved } from "../../core/model/needed.ts";
import { remarksOf } from "../../core/model/remark.ts";
import type {
  DataStoreView,
  MemberView,
  RegionView,
  ServiceView,
  StatusView,
} from "../../core/model/status.ts";
import { restText } from "../../core/review/account.ts";
import { revocationListAdvice, tellRevocationList } from "../../core/review/conditions/people.ts";
import { adviceOnSilent, tellAwaits } from "../../core/review/conditions/regions.ts";
import { failsEverywhere, isOutOfSight } from "../../core/review/conditions/services.ts";
import { tellResults } from "../../core/review/conditions/traffic.ts";
import { lateMs } from "../../host/trust/credentials.ts";
import { askAgents, type Connection, type ConnectOptions, complain, withConnection } from "../connect.ts";
import { tellDrain } from "../drains.ts";
import { exit, exitWith } from "../exit.ts";
import { describeFailure } from "../failure.ts";
import { type Paint, paintFor } from "../paint.ts";
import { firstOf, type Row, rowLines } from "../rows.ts";
import { tellHalfDone } from "../versions.ts";

interface Options extends ConnectOptions {
  readonly json?: boolean;
  readonly watch?: boolean;
}

export function register(program: Command): void {
  withConnection(
    program
      .command("status")
      .description(
        "show which region serves, which member is primary, and what happens if that region fails now",
      ),
  )
    .option("--json", "print the status as JSON")
    .option("--watch", "refresh every second until Ctrl-C")
    .action((options: Options) =>
      askAgents(options, async (connection) => {
        for (;;) {
          const view = await bestStatus(connection).catch((error: Error) => error);
          // A failure is what people watch for: agents may be back in a moment.
          const isGone = view instanceof HoldfastError && view.code === "HOLDFAST_AGENT_UNREACHABLE";
          if (view instanceof Error && !(options.watch && isGone)) throw view;
          if (options.watch && process.stdout.isTTY) process.stdout.write("\u001b[2J\u001b[H");
          if (view instanceof Error) {
            complain(describeFailure(view)?.text ?? view.message, exit.unreachable);
            await sleep(1000);
            continue;
          }
          process.stdout.write(
            options.json
              ? `${JSON.stringify(view, null, 2)}\n`
              : `${render(view, paintFor(process.stdout))}\n`,
          );
          exitWith(view.dataStores.some((store) => isUnserved(store, view)) ? exit.failed : exit.ok);
          if (!options.watch) return;
          await sleep(1000);
        }
      }),
    );
}

/** An agent that has lost the control store may be the one that is cut off: then another one knows more. */
async function bestStatus(connection: Connection): Promise<StatusView> {
  const first = await connection.ask((client) => client.status());
  if (!first.isStoreLost) return first;
  const others = await connection.askEach((client) => client.status()).catch(() => []);
  return others.find(({ answer }) => answer !== null && !answer.isStoreLost)?.answer ?? first;
}

function render(view: StatusView, paint: Paint): string {
  const served =
    view.dataStores.every((store) => !isUnserved(store, view) && !store.frozen) &&
    !view.services.some(({ isDown }) => isDown);
  const lines = [
    paint(served ? "green" : "red", paint("bold", view.servedBy)),
    ...tellAccount(view, paint),
    ...tellAccess(view, paint),
    "",
  ];
  // What another agent said of its member may be over.
  const heard = heardOf(view.regions);
  for (const store of view.dataStores) {
    lines.push(
      `${paint("bold", store.name)}  epoch ${store.epoch}, ${store.phase}, ${tellLease(store)}; ${tellDurable(store)}`,
    );
    for (const member of store.members) {
      const lag =
        member.role === "standby" && member.lagBytes !== null ? `, ${member.lagBytes} bytes behind` : "";
      // A copy that is cut off notices it late, and without the store its primary cannot say so.
      const streaming = view.isStoreLost ? ", streaming as far as it knows" : ", streaming";
      const how =
        member.role === "primary" ? "" : member.streaming ? streaming : member.sealed ? ", sealed" : "";
      // A copy that is sealed, or rejoins, follows no epoch.
      const epoch = member.epoch === 0 ? "" : `, epoch ${member.epoch}`;
      const isHeard = heard.includes(member.region);
      const mark = !isHeard
        ? paint("dim", "?")
        : member.role === "primary"
          ? paint("green", "●")
          : member.streaming
            ? paint("blue", "○")
            : paint("red", "×");
      lines.push(
        `  ${mark} ${member.name.padEnd(14)} ${member.region.padEnd(14)} ${isHeard ? "" : "was "}${member.state}${how}${epoch}${lag}${replayLag(member)}`,
      );
      const behind = Object.entries(member.shared?.behindMs ?? {});
      if (behind.length > 0)
        lines.push(
          `    has the writes of ${behind.map(([from, ms]) => `${from}${ms < 1000 ? "" : ` until ${describeSpan(ms)} ago`}`).join(", ")}`,
        );
      for (const { urgency, text } of remarksOf(member))
        lines.push(`    ${paint(urgency === "page" ? "red" : "yellow", text)}`);
    }
    if (store.walCopy) lines.push(walCopyLine(store.walCopy, heard, paint));
    for (const loss of store.losses ?? []) lines.push(`  ${paint("red", loss.text)}; ${howToSettle(loss)}`);
    if (store.early) lines.push(`  ${paint("red", store.early)}`);
    if (store.passwords) lines.push(`  ${paint("yellow", store.passwords)}`);
    for (const one of view.archives ?? [])
      if (one.dataStore === store.name)
        lines.push(archiveLine(one, paint), ...(one.note ? [`    ${paint("yellow", one.note)}`] : []));
    if (store.holding) lines.push(`  ${paint("yellow", "holding:")} ${store.holding}`);
  }
  const regions = view.regions.map(
    (region): Row => ({
      mark: `  ${markOf(region, paint)}`,
      name: region.name,
      text: `${(region.isWitness ? "witness" : region.state).padEnd(9)} ${tellAgent(region)}`,
    }),
  );
  lines.push("", paint("bold", "regions"), ...rowLines(regions));
  for (const { name, drains = [] } of view.regions)
    for (const drain of drains) lines.push(`  ${paint("yellow", `${name}: ${tellDrain(drain)}`)}`);
  for (const region of view.regions)
    if (lifeOf(region) === "silent" && !isInMaintenance(region))
      lines.push(`  ${paint("yellow", `${region.name}: ${adviceOnSilent(region.agent)}`)}`);
  for (const { name, awaits = {} } of view.regions)
    for (const [process, fields] of Object.entries(awaits))
      lines.push(`  ${paint("yellow", tellAwaits(name, process, fields))}`);
  for (const { from, to, lostPercent, isBad } of view.links ?? [])
    if (isBad)
      lines.push(
        `  ${paint("yellow", `the link from ${from} to ${to} loses ${lostPercent} %`)}; both regions are heard elsewhere`,
      );
  for (const { process, endsAt } of view.certificates ?? []) {
    const leftMs = endsAt - Date.now();
    if (leftMs < lateMs)
      lines.push(
        `  ${paint(leftMs < 0 ? "red" : "yellow", `the certificate of ${process} ${leftMs < 0 ? "has ended" : `ends in ${describeSpan(leftMs)}`}`)}; the process lives, and "holdfast trust" says more`,
      );
  }
  for (const { authority, region, lateMs: leftMs } of view.revocationLists ?? [])
    if (leftMs !== undefined)
      lines.push(
        `  ${paint(leftMs <= 0 ? "red" : "yellow", tellRevocationList(authority, leftMs, region))}; ${revocationListAdvice}`,
      );
  const services = view.services.map((service) => serviceRow(service, view, paint));
  if (services.length > 0) lines.push("", paint("bold", "services"), ...rowLines(services));
  const { inForce } = view;
  if (inForce?.onItsWay) lines.push("", `${paint("yellow", "topology:")} ${inForce.onItsWay}`);
  else if (inForce && inForce.others.length > 0)
    lines.push(
      "",
      `${paint("yellow", "topology:")} ${inForce.others.join(" and ")} ${inForce.others.length === 1 ? "runs" : "run"} another one than ${view.region}: see "holdfast diff --running"`,
    );
  if (view.unpublished)
    lines.push("", `${paint("red", "the newest routing table is not published:")} ${view.unpublished}`);
  const halfDone = tellHalfDone(
    view.regions.map(({ name, version = null, beside = {} }) => ({ region: name, agent: version, beside })),
  );
  if (halfDone) lines.push("", `${paint("yellow", "versions:")} ${halfDone}`);
  const store =
    view.storeSeenMsAgo === null
      ? "never reached"
      : view.isStoreLost
        ? paint("red", `silent for ${describeSpan(view.storeSeenMsAgo)}`)
        : `answered ${describeSpan(view.storeSeenMsAgo)} ago`;
  lines.push(
    "",
    `control store ${store}; ${view.routing ? `routing table ${view.routing.generation} (${view.routing.because})` : "no routing table yet"}; mode ${view.mode}, lease ${view.profile}${tellFitted(view)}${tellInForce(view)}; reported by the agent of ${view.region}`,
  );
  for (const request of view.requests)
    lines.push(
      `${paint("yellow", request.status)}: ${request.kind} of ${request.dataStore}, requested by ${request.by}: ${request.detail || request.why}`,
    );
  return lines.join("\n");
}

function walCopyLine(
  { name, region, streaming, lagBytes, because }: MemberView,
  heard: readonly string[],
  paint: Paint,
): string {
  const at = `${name.padEnd(14)} ${region.padEnd(14)}`;
  if (streaming && !heard.includes(region)) return `  ${paint("dim", "?")} ${at} got WAL when last heard`;
  if (streaming) return `  ${paint("blue", "○")} ${at} gets WAL, ${lagBytes ?? 0} bytes behind`;
  return `  ${paint("red", "×")} ${at} gets no WAL${because ? `: ${because}` : ""}`;
}

function archiveLine(archive: ArchiveView, paint: Paint): string {
  const phrases = describeArchive(archive, Date.now(), (at) => new Date(at).toISOString());
  return `  ${phrases.map(({ text, isBad }) => (isBad ? paint("red", text) : text)).join("; ")}`;
}

/** For who was woken: what to do now, and what can wait. */
function tellAccount(view: StatusView, paint: Paint): readonly string[] {
  const { account } = view;
  if (account === undefined) return [];
  const { you, now, byItself, byMorning, until } = account;
  if (now.length + byItself.length + byMorning.length === 0) return [];
  const group = (title: string, todos: readonly Todo[]) =>
    todos.map(
      ({ text, advice }, at) => `  ${(at === 0 ? title : "").padEnd(12)} ${text}${advice && `: ${advice}`}`,
    );
  return [
    paint(you === "act" ? "red" : "yellow", `${restText(view, you)}.`),
    ...group("now", now),
    ...group(
      "by itself",
      byItself.map((text) => ({ key: "", text, advice: "" })),
    ),
    ...group("by morning", byMorning),
    ...(until ? [`  ${"until then".padEnd(12)} ${until}`] : []),
  ];
}

/** What everybody should know of people, before anything else. */
function tellAccess(
  { breakGlass = [], proposals = [], runs = [] }: StatusView,
  paint: Paint,
): readonly string[] {
  const time = (at: number) => new Date(at).toISOString();
  return [
    ...runs.map(({ id, plan, by, asks: [first] }) =>
      first === undefined
        ? `the plan ${plan}, begun by ${by}, is under way; "holdfast plan runs ${id}"`
        : `${paint("yellow", `the plan ${plan} waits for a person:`)} ${first}; "holdfast plan runs ${id}"`,
    ),
    ...breakGlass.map(
      ({ by, why, until }) => `${paint("red", `${by} may do everything until ${time(until)}:`)} ${why}`,
    ),
    ...proposals.map(
      ({ id, act, on, by, why, until }) =>
        `${paint("yellow", "waits for a second person:")} ${act}${on.dataStore ? ` of ${on.dataStore}` : ""}, asked for by ${by}${why && `: ${why}`}; "holdfast confirm ${id}" until ${time(until)}`,
    ),
  ];
}

function tellFitted({ dataStores }: StatusView): string {
  const all = dataStores.flatMap(({ name, fitted }) =>
    fitted
      ? [`${dataStores.length > 1 ? `${name} ` : ""}${describeSpan(fitted.leaseMs)}: ${fitted.because}`]
      : [],
  );
  return all.length === 0 ? "" : ` (${all.join("; ")})`;
}

function tellInForce({ inForce }: StatusView): string {
  if (!inForce) return "";
  return inForce.source === "applied" ? `, topology ${inForce.number} (applied)` : ", topology from its file";
}

/** Shorter replay lags are normal and not shown. */
const replayLagMinMs = 1000;

function replayLag({ replayLagBytes, replayLagMs, replayHeldBy }: MemberView): string {
  if (!replayLagBytes || (replayHeldBy === undefined && (replayLagMs ?? 0) < replayLagMinMs)) return "";
  const age =
    replayLagMs === undefined
      ? ""
      : `, which is ${formatDuration(Math.ceil(replayLagMs / 1000) * 1000)} behind`;
  return `, ${replayLagBytes} bytes received but not replayed${age}`;
}

function tellDurable({ durable: { acknowledgements, standbys }, early }: DataStoreView): string {
  if (acknowledgements === 0) return "commits wait for no standby";
  return `${early ? "not every" : "each"} commit waits for ${acknowledgements} of ${standbys.join(", ")}`;
}

function tellLease({ leaseLeftMs, primary, fitted }: DataStoreView): string {
  if (leaseLeftMs === null) return "no lease";
  // LEASE-6. While the store is silent a majority of agents promises the holder to wait.
  if (leaseLeftMs === 0 && primary !== null)
    return "control store silent, lease extended by the other agents";
  // Others wait a little longer than it lasts, because clocks drift.
  return `lease ${describeSpan(Math.min(leaseLeftMs, fitted?.leaseMs ?? leaseLeftMs))}`;
}

function markOf(region: RegionView, paint: Paint): string {
  const life = lifeOf(region);
  if (life === "none") return paint("dim", "-");
  if (life === "heard") return paint("green", "●");
  return life === "late" || life === "hidden" ? paint("dim", "?") : paint("red", "×");
}

/** Agent and sight of a region. A silent agent's last sight is outdated and not shown. */
function tellAgent(region: RegionView): string {
  const life = lifeOf(region);
  if (life === "none") return "no agent, no vote";
  if (life === "hidden") return "agent unknown, because the control store does not answer";
  if (life === "new") return "agent never started";
  const { beatMsAgo, sees, isAgeUnknown } = region;
  const seconds = `${isAgeUnknown ? "at least " : ""}${describeSpan(beatMsAgo ?? 0)}`;
  if (life === "silent") return `agent silent for ${seconds}`;
  if (life === "late") return `agent last heard ${seconds} ago`;
  const bad = Object.entries(sees)
    .filter(([, sight]) => sight !== "up")
    .map(([target, sight]) => `${target} ${sight}`);
  return `agent alive, last heartbeat ${seconds} ago${bad.length > 0 ? `; reports ${firstOf(bad, 10)}` : ""}`;
}

/** Regions where the service is down, and which regions see it: if only one does, its network may be the cause. */
function tellDown(down: NonNullable<ServiceView["down"]>, isDown: boolean): string {
  if (down.length === 0) return "";
  const [first] = down;
  const isSeenAlike = down.every(({ seenBy }) => seenBy.join() === first?.seenBy.join());
  if (isDown && isSeenAlike) return `; ${failsEverywhere(1)}, reported by ${first?.seenBy.join(", ")}`;
  return `; down in ${down.map(({ region, seenBy }) => `${region} (reported by ${seenBy.join(", ")})`).join(", ")}`;
}

function serviceRow(
  { name, mode, level, levelName, levels, targets, order, isDown = false, down = [], unled }: ServiceView,
  view: StatusView,
  paint: Paint,
): Row {
  const { clients = [], failing = [], held = [] } = view.traffic ?? {};
  const results = clients.find(({ service }) => service === name);
  const isFailing = [...failing, ...held].some(({ service }) => service === name);
  const isWhole = level === 0 && mode === "rw" && down.length === 0 && !unled && !isFailing;
  const but = unled ? ` but ${unled.join(", ")} without a known primary` : "";
  const mark = `  ${isDown ? paint("red", "×") : isWhole ? paint("green", "●") : paint("yellow", "●")}`;
  const unreached = down.flatMap(({ region }) => (!isDown && isOutOfSight(view, region) ? [region] : []));
  const failed = down.filter(({ region }) => !unreached.includes(region));
  // The routing table may still name a region that has failed.
  const serving = targets.filter((target) => !failed.some(({ region }) => region === target));
  const from =
    serving.length > 0
      ? `from ${serving.join(", ")}`
      : targets.length > 0
        ? `routed to ${targets.join(", ")}`
        : "no region serves it";
  const unsure =
    unreached.length === 0 ? "" : `; ${view.region} does not reach it in ${unreached.join(", ")}`;
  const where = `${mode}${but}, ${from}${tellDown(failed, isDown)}${unsure}${results ? `; ${tellResults(results)}` : ""}`;
  // An agent of the version before says nothing of levels.
  if (!levels) return { mark, name, text: where };
  const at = level === 0 ? `level 0 of ${levels}` : `level ${level} of ${levels} (${levelName})`;
  const until =
    order === null || order.forMs === 0
      ? "with no end set"
      : `until ${new Date(order.at + order.forMs).toISOString()} (${formatDuration(order.forMs)})`;
  const who =
    order === null
      ? ""
      : `; level ${order.level} ordered by ${order.by} ${until}${order.why && `: ${order.why}`}`;
  return { mark, name, text: `${where}; ${at}${who}` };
}
