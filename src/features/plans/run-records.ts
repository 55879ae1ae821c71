/** Runs of plans as the control store has them: heard, written by compare-and-swap, and forgotten. */

import type { AgentParts, PlanParts } from "../../agent/parts.ts";
import type { Revision } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { Run } from "../../core/model/run.ts";
import type { InstantMs } from "../../core/model/time.ts";
import type { CasOutcome } from "../../ports/store.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import { readRun, runText } from "./record.ts";

export interface Heard {
  readonly run: Run;
  readonly isKnown: boolean;
  readonly revision: Revision;
  /** The store has an older record of it by now (RUN-5). */
  readonly isReplaced?: true;
  /** When this agent heard of it as it is. */
  readonly since: InstantMs;
}

export interface RunRecords {
  hear(text: string, revision: Revision): void;
  get(id: string): Heard | undefined;
  each(): readonly Heard[];
  /** The newest first. */
  all(): readonly Run[];
  write(run: Run, revision: Revision, signal?: AbortSignal): Promise<CasOutcome>;
  /** Hears all that is in the store now, and forgets what has left it. Rejects while the store is silent. */
  read(signal: AbortSignal): Promise<void>;
  /** Keeps on the disk how far this host has seen runs to be. */
  mark(): Promise<void>;
  /** Takes the oldest that are over out of the store. */
  forgetOldest(): Promise<void>;
  /** Forgets those that have left the store since. */
  forgetGone(): void;
}

interface Parts extends Pick<AgentParts, "clock" | "store" | "log"> {
  readonly plans: Pick<PlanParts, "seal" | "marks">;
}

export const writeMs = 2000;
/** Runs that are over. */
export const keptMax = 50;
/** Runs that this host knows to be over, long after the store has forgotten them. */
const marksMax = 2000;

/** Once the store has forgotten a run, another one may get its id. */
const markOf = ({ id, at }: Run) => `${id} ${at}`;

export function createRunRecords({ clock, store, log, plans: { seal, marks } }: Parts): RunRecords {
  const heard = new Map<string, Heard>();
  /** RUN-5: run -> how often it was written, the newest last. */
  const written = new Map(Object.entries(marks.read()));
  let isMarked = true;

  const hear = (text: string, revision: Revision): void => {
    const read = readRun(text, seal);
    if (read.kind === "unreadable") {
      log("alarm", "ignored a run of a plan in the control store", { because: read.because });
      return;
    }
    const { run, isKnown } = read;
    const known = heard.get(run.id);
    if (revision <= (known?.revision ?? 0)) return;
    const mark = markOf(run);
    const last = written.get(mark) ?? 0;
    if (run.writes < last) {
      log("alarm", "somebody has put an older record of a plan back into the control store", { run: run.id });
      if (known) heard.set(run.id, { ...known, revision, isReplaced: true });
      return;
    }
    if (last < run.writes) {
      written.delete(mark);
      written.set(mark, run.writes);
      isMarked = false;
    }
    heard.set(run.id, { run, isKnown, revision, since: clock.now() });
  };

  const all = () => [...heard.values()].map(({ run }) => run).sort((a, b) => b.at - a.at);

  return {
    hear,
    all,
    get: (id) => heard.get(id),
    each: () => [...heard.values()],
    /** RUN-1: a conflict means that another agent, or a person, was faster. */
    async write(run, revision, signal = AbortSignal.timeout(writeMs)) {
      const text = runText({ ...run, writes: run.writes + 1 }, seal);
      const outcome = await writeUntilKnown(store, recordKeys.run(run.id), revision, text, signal);
      if (outcome.kind === "succeeded") hear(text, outcome.revision);
      if (outcome.kind === "conflict" && outcome.current)
        hear(outcome.current.value, outcome.current.revision);
      return outcome;
    },
    async read(signal) {
      const { records, revision } = await store.list(recordKeys.run(""), signal);
      for (const one of records) hear(one.value, one.revision);
      const there = new Set(records.map(({ key }) => key));
      for (const [id, one] of heard)
        if (one.revision <= revision && !there.has(recordKeys.run(id))) heard.delete(id);
    },
    async mark() {
      if (isMarked) return;
      isMarked = true;
      for (const id of [...written.keys()].slice(0, -marksMax)) written.delete(id);
      await marks.keep(Object.fromEntries(written));
    },
    async forgetOldest() {
      for (const { id, ended } of all().slice(keptMax)) {
        const found = heard.get(id);
        if (ended === null || !found) continue;
        heard.delete(id);
        await store.compareAndSwap(recordKeys.run(id), found.revision, null, AbortSignal.timeout(writeMs));
      }
    },
    /** Nobody tells which runs have left the store. There are never so many in it. */
    forgetGone() {
      if (heard.size <= 2 * keptMax) return;
      for (const { id, ended } of all().slice(2 * keptMax)) if (ended !== null) heard.delete(id);
    },
  };
}
