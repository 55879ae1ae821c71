/**
 * Runs as text of the control store. They are signed, since they say where agents send requests, what commands are told, and what people
 * have approved: who can only write to the store cannot make one, or change it.
 */
import { z } from "zod";
import type { Seal } from "../../agent/people/sessions.ts";
import type { Run } from "../../core/model/run.ts";

/** A word of a later version: nobody who reads it so acts on the run. */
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

/** Fields of later versions are carried on. */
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
  ...{ drain: true, undrain: true, switchover: true, approve: true, failback: true, degrade: true },
  ...{ command: true, request: true, person: true, approval: true, wait: true },
};

export function runText(run: Run, seal: Seal): string {
  const told = { ...run, steps: JSON.stringify(run.steps) };
  return JSON.stringify({ ...told, ...seal.sign(signed(told)) });
}

export type ReadRun =
  /** `isKnown` false: a newer version has written something that this one must leave alone. */
  | { readonly kind: "read"; readonly run: Run; readonly isKnown: boolean }
  | { readonly kind: "unreadable"; readonly because: string };

export function readRun(text: string, seal: Seal): ReadRun {
  try {
    const found = JSON.parse(text) as object;
    const { steps, keyId, signature, ...rest } = record.parse(found);
    const { keyId: _keyId, signature: _signature, ...told } = found as Record<string, unknown>;
    if (!seal.verify(signed(told), keyId, signature))
      return { kind: "unreadable", because: "its signature is of no key that this region accepts" };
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
function signed(told: object): string {
  return `holdfast run ${JSON.stringify(told)}`;
}
