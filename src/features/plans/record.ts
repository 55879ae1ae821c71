/**
 * Runs in the control store. They are signed, since they contain request targets, command inputs and
 * operators' approvals. Write access to the store is therefore not enough to create or change a run.
 */

import { z } from "zod";
import type { Revision } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { Run } from "../../core/model/run.ts";
import type { RecordSigner } from "../../ports/secrets.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import type { StoredRun } from "./decisions/controller.ts";

/** A value from a later version decodes as `unknown`. An agent that reads one does not act on the run. */
const word = <const Known extends string>(...known: readonly Known[]) =>
  z.union([z.enum(known), z.string().transform((): "unknown" => "unknown")]);

const progress = z.looseObject({
  state: word("ready", "begun", "ordered", "asks", "done", "skipped"),
  by: z.string(),
  tries: z.number().int().min(1),
  at: z.number(),
  endedAt: z.number().optional(),
  because: z.string(),
  code: z.string().optional(),
  waitsFor: z.looseObject({ because: z.string(), at: z.number() }).optional(),
  question: z.string().optional(),
});

/** Fields of later versions are preserved. */
const record = z.looseObject({
  schema: z.literal(1),
  id: z.string().min(1),
  request: z.string(),
  writes: z.number().int().min(1),
  plan: z.string(),
  region: z.string().nullable(),
  now: z.enum(["planned", "unplanned"]),
  by: z.string(),
  why: z.string(),
  at: z.number(),
  steps: z.string(),
  keyId: z.string(),
  signature: z.string(),
  progress: z.record(z.string(), progress),
  answers: z.array(
    z.looseObject({ step: z.string(), answer: z.string(), by: z.string(), why: z.string(), at: z.number() }),
  ),
  isBack: z.boolean(),
  ended: z
    .looseObject({
      how: word("done", "with-exceptions", "taken-back", "stopped"),
      at: z.number(),
      because: z.string(),
    })
    .nullable(),
});

const acts: Readonly<Record<Run["steps"][number]["act"]["kind"], true>> = {
  drain: true,
  undrain: true,
  switchover: true,
  approve: true,
  failback: true,
  degrade: true,
  command: true,
  request: true,
  person: true,
  approval: true,
  wait: true,
};

export interface RecordParts {
  readonly seal: RecordSigner;
  /** Stores on this host's disk how often each run's record was written, by run ID and start time (RUN-5). */
  readonly marks: {
    read(): Readonly<Record<string, number>>;
    keep(marks: Readonly<Record<string, number>>): Promise<void>;
  };
}

export type RunRecords = ReturnType<typeof watchRuns>;

/** Finished runs in the control store. */
export const storedRunsMax = 50;
/** Runs that this host knows to be finished, long after the store has forgotten them. */
const marksMax = 2000;

export function watchRuns(runtime: Runtime, { seal, marks }: RecordParts) {
  const written = new Map(Object.entries(marks.read()));
  let areMarksSaved = true;
  const decode = (text: string, before: StoredRun | undefined): StoredRun | undefined => {
    const read = readRun(text, seal);
    if (read.kind === "unreadable")
      return void runtime.log("alarm", "ignored a run of a plan in the control store", {
        because: read.because,
      });
    const { id, at, writes } = read.run;
    // Once the store has forgotten a run, another one may get its id.
    const mark = `${id} ${at}`;
    if (writes < (written.get(mark) ?? 0)) {
      runtime.log("alarm", "an older record of a plan was restored to the control store", {
        run: id,
      });
      return before && { ...before, isReplaced: true };
    }
    areMarksSaved &&= writes === written.get(mark);
    written.delete(mark);
    written.set(mark, writes);
    return read;
  };
  const { seen, write, refresh } = watchRecords(runtime, recordKeys.run(""), decode, ({ run }) =>
    runText({ ...run, writes: run.writes + 1 }, seal),
  );
  const each = () => [...seen.values()].sort((a, b) => b.record.run.at - a.record.run.at);
  /** Drops the finished runs beyond the newest `count` from the cache. */
  const forgetBeyond = (count: number) =>
    each()
      .slice(count)
      .filter(({ record: { run } }) => run.ended !== null && seen.delete(recordKeys.run(run.id)));
  return {
    refresh,
    /** Lists the runs, newest first. */
    each,
    all: () => each().map(({ record }) => record.run),
    get: (id: string) => seen.get(recordKeys.run(id)),
    /** RUN-1: a conflict means that another agent, or an operator, was faster. */
    write: (run: Run, expect: Revision, signal?: AbortSignal) =>
      write(recordKeys.run(run.id), expect, { run, isKnown: true }, signal),
    async saveMarks() {
      if (areMarksSaved) return;
      areMarksSaved = true;
      for (const id of [...written.keys()].slice(0, -marksMax)) written.delete(id);
      await marks.keep(Object.fromEntries(written));
    },
    async deleteOldest() {
      for (const { record, revision } of forgetBeyond(storedRunsMax))
        await writeUntilKnown(runtime, recordKeys.run(record.run.id), revision, null);
    },
    /** The watch does not report deleted runs, but the store never has so many. */
    forgetGone: () => void forgetBeyond(2 * storedRunsMax),
  };
}

export function runText(run: Run, seal: RecordSigner): string {
  const payload = { ...run, steps: JSON.stringify(run.steps) };
  return JSON.stringify({ ...payload, ...seal.sign(signed(payload)) });
}

export type ReadRun =
  ({ readonly kind: "read" } & StoredRun) | { readonly kind: "unreadable"; readonly because: string };

export function readRun(text: string, seal: RecordSigner): ReadRun {
  try {
    const found = JSON.parse(text) as object;
    const { steps, keyId, signature, ...rest } = record.parse(found);
    const { keyId: _keyId, signature: _signature, ...told } = found as Record<string, unknown>;
    if (!seal.verify(signed(told), keyId, signature))
      return { kind: "unreadable", because: "it is not signed by a key that this region accepts" };
    const run = { ...rest, steps: JSON.parse(steps) } as unknown as Run;
    const isKnown =
      Object.values(run.progress).every(({ state }) => state !== "unknown") &&
      run.steps.every(({ act }) => Object.hasOwn(acts, act.kind));
    return { kind: "read", run, isKnown };
  } catch (error) {
    return { kind: "unreadable", because: (error as Error).message.slice(0, 300) };
  }
}

/** The order of fields stays the same when the text is read and written again. */
function signed(payload: object): string {
  return `holdfast run ${JSON.stringify(payload)}`;
}
