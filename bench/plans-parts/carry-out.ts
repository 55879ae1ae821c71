/** Carries one plan out, kills the agent or the region that is at a step, and answers as a person would who looks first. */
import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import type { PlanCase } from "../../src/core/model/plan.ts";
import { recordKeys } from "../../src/core/model/record.ts";
import type { Run, RunResponse, StepProgress } from "../../src/core/model/run.ts";
import { isOver } from "../../src/features/plans/decisions/run.ts";
import { type Injection, inject } from "../../src/lab/faults.ts";
import type { FiveRegions } from "./regions.ts";

export interface Kill {
  readonly step: string;
  readonly was: StepProgress["state"];
  readonly killed: string;
  /** Until the other agents had ended the step, or asked about it. */
  readonly settledMs: number;
  readonly outcome: string;
}

export interface Carrying {
  readonly plan: string;
  readonly now: PlanCase;
  readonly victim: "agent" | "region";
  /** Ids of the steps. */
  readonly killAt: readonly string[];
  readonly onKill: (kill: Kill) => void;
  readonly signal: AbortSignal;
}

/** As the control store has it. */
type Stored = Omit<Run, "steps">;

const runWithinMs = 600_000;
const triesMax = 3;
/** The reaction to a record takes some milliseconds, and the shortest step lasts a look of an agent, 250 ms. */
const lookEveryMs = 10;

export async function carryOut(
  regions: FiveRegions,
  { plan, now, victim, killAt, onKill, signal: stopping }: Carrying,
): Promise<Stored> {
  const over = new AbortController();
  const signal = AbortSignal.any([stopping, over.signal, AbortSignal.timeout(runWithinMs)]);
  const runs = watchRuns(regions, signal);
  const { id } = await send(regions, "POST /v1/runs", { plan, now, by: "bench", why: "a bench" }, signal);
  const progress = () => runs.get(id)?.progress ?? {};
  const until = async (holds: () => boolean) => {
    while (!holds()) await pause(lookEveryMs, undefined, { signal });
  };
  const answer = async (step: string) => {
    const asked = progress()[step] as StepProgress;
    const { question, because, tries } = asked;
    if (question === "failed" && triesMax <= tries) throw new Error(`${step} has failed: ${because}`);
    if (question === "failed") console.log(`${step} has failed, and is tried again: ${because}`);
    const isDone =
      question === "person" || (question === "unknown" && regions.keys().includes(`${id}/${step}/${tries}`));
    const said: RunResponse = question === "approval" ? "approve" : isDone ? "done" : "again";
    const isTaken = () => JSON.stringify(progress()[step]) !== JSON.stringify(asked);
    const body = { step, answer: said, by: "bench", why: "" };
    await send(regions, `POST /v1/runs/${id}`, body, signal).catch((error: unknown) => {
      // An agent may have taken it without knowing, and the others refuse it then.
      if (!isTaken()) throw error;
    });
    await until(isTaken);
  };
  /** Questions of the steps before are answered on the way. */
  const goOn = async (holds: () => boolean) => {
    const asking = () => Object.entries(progress()).find(([, { state }]) => state === "asks")?.[0];
    for (;;) {
      await until(() => holds() || asking() !== undefined);
      if (holds()) return;
      await answer(asking() as string);
    }
  };
  try {
    for (const step of killAt) {
      await goOn(() => progress()[step] !== undefined);
      const { state: was, by } = progress()[step] as StepProgress;
      // The caller sees that it is missing among the kills.
      if (isOver(progress()[step])) continue;
      // Any agent begins a check of the data, and the one beside the primary does it.
      const [lease] = regions.observer.seen.leases.values();
      const [killed = ""] = step.includes(".") ? [lease?.holder?.replace("pg-", "")] : by.split("/");
      const at = performance.now();
      const loss = await lose(regions, victim, killed);
      if (was === "asks") await answer(step);
      await until(() => isOver(progress()[step]) || progress()[step]?.state === "asks");
      const { question, because } = progress()[step] as StepProgress;
      const outcome = question ? `asks: ${because}` : `done${because && `: ${because}`}`;
      onKill({ step, was, killed, settledMs: Math.round(performance.now() - at), outcome });
      await loss.end(signal);
      await untilStreaming(regions, killed, signal);
    }
    await goOn(() => runs.get(id)?.ended != null);
    return runs.get(id) as Stored;
  } catch (error) {
    const seen = JSON.stringify(progress(), null, 1);
    throw new Error(`${plan}: ${(error as Error).message}\n${seen}`, { cause: error });
  } finally {
    over.abort();
  }
}

/** The victim stays dead until `end`: the others have to carry on. */
async function lose({ world }: FiveRegions, victim: Carrying["victim"], region: string): Promise<Injection> {
  if (victim === "region") return await inject(world, "region-kill", region, 0);
  const agent = world.one(region, "agent");
  const startAgain = agent.stop();
  await agent.gone();
  return { at: 0, end: async (signal) => void (startAgain() && (await agent.ready(signal))) };
}

/** Until commits wait for its member again, or it leads. Before that, the next loss could be one too many. */
function untilStreaming({ observer }: FiveRegions, region: string, signal: AbortSignal): Promise<void> {
  const member = `pg-${region}`;
  const since = observer.seen.beatAt.get(region) ?? 0;
  return observer.until(
    `${region} is back`,
    runWithinMs,
    ({ leases, agents, beatAt }) => {
      const [lease] = leases.values();
      const isStandby =
        agents.get(region)?.members[member]?.streaming &&
        lease?.durable.standbys.some((one) => one.member === member);
      const isHeard = since < (beatAt.get(region) ?? 0);
      return isHeard && lease?.phase === "committed" && (lease.holder === member || isStandby === true);
    },
    signal,
  );
}

function watchRuns({ store }: FiveRegions, signal: AbortSignal): ReadonlyMap<string, Stored> {
  const runs = new Map<string, Stored>();
  const watch = async () => {
    for await (const event of store.watch(recordKeys.run(""), 0, signal)) {
      const changes = event.kind === "changes" ? event.changes : [];
      const put = changes.flatMap((one) => (one.kind === "put" ? [one.record] : []));
      for (const { value } of event.kind === "snapshot" ? event.records : put) {
        const run = JSON.parse(value) as Stored;
        runs.set(run.id, run);
      }
    }
  };
  void watch();
  return runs;
}

/** To one agent after the other, until one takes it. */
export async function send({ world, token }: FiveRegions, route: string, body: object, signal: AbortSignal) {
  const [method = "", path] = route.split(" ");
  const headers = {
    ...{ authorization: `Bearer ${token}`, "content-type": "application/json" },
    "idempotency-key": randomUUID(),
  };
  let said = "";
  for (let rounds = 0; rounds < 20; rounds++, await pause(500, undefined, { signal }))
    for (const { ports } of world.layout.regions) {
      const sent = { method, headers, body: JSON.stringify(body), signal };
      const response = await fetch(`http://127.0.0.1:${ports.agent}${path}`, sent).catch(() => null);
      if (response?.ok) return (await response.json()) as { readonly id: string };
      said = (await response?.text()) ?? said;
    }
  throw new Error(`no agent takes ${path}: ${said}`);
}
