/** Plays an exercise step by step: shows the pages and the status, and asks for the next decision. */
import { forcedFailoverCommand, recoverCommand } from "../../core/model/pending-decision.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { conditionsOf } from "../../core/review/conditions.ts";
import type { Paint } from "../output/paint.ts";
import { statusSummary, statusText } from "../status/status.ts";
import { type Conduct, clockText } from "./debrief.ts";
import { type Exercise, exerciseMaxMs, repairMs } from "./exercise.ts";
import type { Page } from "./pager.ts";
import { type Operator, plansFor, runPlan } from "./plans.ts";
import { recoverStore } from "./store-recovery.ts";

export interface Terminal {
  readonly paint: Paint;
  print(text: string): void;
  /** Resolves with null at the end of input. */
  ask(prompt: string): Promise<{ readonly line: string; readonly tookMs: SpanMs } | null>;
}

interface Decision {
  /** What a player types. */
  readonly word: string;
  readonly text: string;
  /** Returns the outcome, if there is one. */
  run(): { isDone: boolean; text: string } | undefined | Promise<undefined>;
}

/** If no page comes by then, a customer or a dashboard does. An agent without a majority pages only after a minute. */
const noticedWithinMs = 75_000;
const waitMs = 60_000;
/** Health checks need this long to notice a repair. */
const settleMs = 15_000;

export async function play(exercise: Exercise, terminal: Terminal): Promise<Conduct> {
  const { print, paint } = terminal;
  const { pager, world } = exercise;
  const conduct: Conduct = { remedies: new Set(), plans: new Map() };
  const operator: Operator = {
    print,
    async confirm(question) {
      const reply = await terminal.ask(`${question} [y/n] `);
      exercise.think(reply?.tookMs ?? 0);
      return /^y/i.test(reply?.line ?? "");
    },
  };
  const run = async (plan: string): Promise<undefined> => {
    const earlier = conduct.plans.get(plan) ?? [];
    conduct.plans.set(plan, [...earlier, ...(await runPlan(exercise, plan, operator))]);
  };
  const printStatus = (text: string | null) =>
    print(
      `\n${paint("bold", `${clockText(exercise.elapsedMs())}  $ holdfast status`)}\n${text ?? "no agent responds"}`,
    );
  let lastSeen = "";
  /** Prints only the verdict if little has changed. */
  const printSummary = () => {
    const view = exercise.status();
    const text = view && statusSummary(view, paint);
    const seen = JSON.stringify([
      view && conditionsOf(view).map(({ key }) => key),
      view?.dataStores.map(({ epoch, phase }) => [epoch, phase]),
      view?.account?.you,
    ]);
    printStatus(seen === lastSeen ? (text?.split("\n")[0] ?? null) : text);
    lastSeen = seen;
  };
  const printWhole = () => {
    const view = exercise.status();
    printStatus(view && statusText(view, paint));
  };

  exercise.advance(noticedWithinMs, () => pager.pages.length > 0);
  if (pager.pages.length === 0)
    print(`\nNo notification came within ${describeSpan(noticedWithinMs)}. You look anyway.`);
  for (let [shown, isFirst] = [0, true]; !world.kernel.violation && exercise.elapsedMs() < exerciseMaxMs;) {
    for (const plan of exercise.automaticPlans.filter((name) => !conduct.plans.has(name))) {
      print(`\nThe plan ${plan} starts by itself.`);
      await run(plan);
    }
    for (const page of pager.pages.slice(shown)) print(pageText(exercise, page, paint));
    shown = pager.pages.length;
    printSummary();
    const decision = await choose(decisionsIn(exercise, run), terminal, exercise, printWhole, isFirst);
    isFirst = false;
    if (decision === null) break;
    const wasServed = exercise.isServed();
    if (decision.word !== "wait") exercise.note("operator", decision.text);
    const outcome = await decision.run();
    if (outcome) print(`  ${outcome.text}`);
    if (outcome?.isDone === false) exercise.note("holdfast", outcome.text);
    if (outcome?.isDone && !wasServed) conduct.remedies.add(decision.word);
    // Clients need a moment to notice.
    exercise.advance(2000);
  }
  exercise.playOut();
  return conduct;
}

/** Resolves with null when the players finish. The outage continues while they think. */
async function choose(
  decisions: readonly Decision[],
  { print, ask, paint }: Terminal,
  exercise: Exercise,
  showStatus: () => void,
  isFirst: boolean,
): Promise<Decision | null> {
  const rows = [
    ...decisions,
    { word: "status", text: "show the whole status" },
    { word: "help", text: "show this list" },
    { word: "end", text: "end the exercise, and show its result" },
  ];
  const width = Math.max(...rows.map(({ word }) => word.length));
  const menu = rows.map(({ word, text }) => `\n  ${word.padEnd(width)}  ${text}`).join("");
  const words = ` ${rows.map(({ word }) => word).join(", ")}`;
  for (let showsMenu = isFirst; ;) {
    print(`\n${paint("bold", "What do you do?")}${showsMenu ? ` Type one of these:${menu}` : words}`);
    const reply = await ask("> ");
    if (reply === null) return null;
    const normal = (command: string) =>
      essenceOf(command, exercise.world.storeName, exercise.world.lease()?.epoch ?? 0);
    const word = normal(reply.line);
    if (word === "end") return null;
    exercise.think(reply.tookMs);
    const decision = decisions.find((one) => word === normal(one.word) || word === normal(one.text));
    if (decision) return decision;
    if (word === "status") showStatus();
    else if (word !== "help" && word !== "") print(`"${reply.line.trim()}" is not one of the choices.`);
    showsMenu = word !== "status";
  }
}

/** Removes the parts of a command that do not change the decision. */
function essenceOf(command: string, dataStore: string, epoch: number): string {
  return command
    .replace(/\s--reason[\s=]+("[^"]*"|'[^']*'|\S+)/, "")
    .replace(new RegExp(`\\s--if-epoch[\\s=]+${epoch}\\b`), "")
    .replace(/\b(incident\s+)?acknowledge\s*$/, "ack")
    .trim()
    .split(/\s+/)
    .filter((word, index) => !["sudo", "holdfast"].includes(word) && (word !== dataStore || index === 0))
    .join(" ");
}

/** Wrong decisions are offered too, and the agents refuse them as they would in production. */
function decisionsIn(exercise: Exercise, runPlan: (name: string) => Promise<undefined>): readonly Decision[] {
  const { world, pager, outage, events } = exercise;
  const { storeName: name, dataStore, topology } = world;
  const request = (word: string, text: string, kind: Parameters<Exercise["request"]>[0]): Decision => ({
    word,
    text,
    run: () => exercise.request(kind),
  });
  const wasOrdered = exercise.repair === "ordered";
  const withinMs = wasOrdered ? repairMs : waitMs;
  const all: readonly (Decision | false)[] = [
    {
      word: "wait",
      text: `wait for a change, at most ${describeSpan(withinMs)}`,
      run() {
        const seen = events.length + pager.pages.length;
        exercise.advance(withinMs, () => seen < events.length + pager.pages.length);
        if (wasOrdered && exercise.repair === "done") exercise.advance(settleMs);
        return undefined;
      },
    },
    pager.isUnacknowledged() && {
      word: "ack",
      text: "acknowledge the alert",
      run: () => void pager.acknowledge("operator"),
    },
    request("approve", `holdfast approve ${name}`, "approve"),
    request("switchover", `holdfast switchover ${name}`, "switchover"),
    request("failback", `holdfast failback ${name}`, "failback"),
    request("force", forcedFailoverCommand(name, world.lease()?.epoch ?? 0), "allow-data-loss"),
    topology.store.kind === "etcd" &&
      !exercise.isStoreRecovered && {
        word: "recover",
        text: recoverCommand(exercise.silentHosts()),
        run: () => recoverStore(exercise),
      },
    ...plansFor(exercise, outage.region ?? dataStore.members[0]?.region ?? "").map((plan) => ({
      word: `plan ${plan}`,
      text: `holdfast plan run ${plan}`,
      run: () => runPlan(plan),
    })),
    exercise.repair === "none" &&
      !exercise.isStoreRecovered && {
        word: "repair",
        text: `have the fault found and repaired, which takes ${describeSpan(repairMs)}`,
        run() {
          exercise.orderRepair();
          return { isDone: true, text: "the repair has begun" };
        },
      },
  ];
  return all.filter((one) => one !== false);
}

function pageText(exercise: Exercise, { at, to, message }: Page, paint: Paint): string {
  const heading =
    to === null ? "Page that is not sent, because the topology has no Notification" : `Notification to ${to}`;
  return [
    "",
    paint(
      message.urgency === "page" && message.about !== "over" ? "red" : "yellow",
      `${clockText(exercise.elapsedMs(at))}  ${heading}`,
    ),
    ...[message.title, ...message.lines].map((line) => `  | ${line}`),
  ].join("\n");
}
