/**
 * The notes, actions and roles that operators add to a review.
 *
 * An outage has one review, but may have several records: a failover can get entries before its alert opens.
 */
import type { ReviewBody, ReviewRecord, ReviewView } from "../model/review/review.ts";
import type { WallMs } from "../model/time.ts";
import { type DrillResult, verifyingDrill } from "./actions.ts";

/** Of each kind, in one record. At the limit the next entry is refused, and none is dropped. */
export const entriesMax = 200;
/** A client retries within seconds. */
const requestsMax = 20;

export const emptyReview: ReviewRecord = { schema: 1, notes: [], actions: [] };

export interface EntryFacts {
  readonly by: string;
  readonly at: WallMs;
  readonly drills?: readonly DrillResult[];
  /** The highest number of an action in the outage's other records. */
  readonly lastNumber?: number;
}

/** Returns the reason for a refusal, or an empty string if an earlier attempt of the request has made the change. */
export function changedReview(
  record: ReviewRecord,
  body: ReviewBody,
  facts: EntryFacts,
): ReviewRecord | string {
  const { request } = body;
  const { requests = [] } = record;
  if (request !== undefined && requests.includes(request)) return "";
  const next = withEntry(record, body, facts);
  if (typeof next === "string" || request === undefined) return next;
  return { ...next, requests: [...requests, request].slice(-requestsMax) };
}

function withEntry(record: ReviewRecord, body: ReviewBody, facts: EntryFacts): ReviewRecord | string {
  const { by, at, drills = [], lastNumber = 0 } = facts;
  const { notes, actions, roles = [] } = record;
  const full = `a review holds at most ${entriesMax} ${body.add}s, so this one was not added`;
  switch (body.add) {
    case "note":
      return notes.length < entriesMax ? { ...record, notes: [...notes, { at, by, text: body.text }] } : full;
    case "action": {
      const { text, owner, due } = body;
      const number = Math.max(lastNumber, actions.at(-1)?.number ?? 0) + 1;
      const action = { number, text, owner, due, by, at, done: null };
      return actions.length < entriesMax ? { ...record, actions: [...actions, action] } : full;
    }
    case "done": {
      const open = actions.find(({ number, done }) => number === body.number && done === null);
      if (!open) return "there is no open action with this number";
      const verifiedBy = verifyingDrill(open, body.how, drills);
      const done = { at, by, how: body.how, ...(verifiedBy !== undefined && { verifiedBy }) };
      return {
        ...record,
        actions: actions.map((action) => (action === open ? { ...action, done } : action)),
      };
    }
    case "role": {
      const { role, person = by } = body;
      return roles.length < entriesMax ? { ...record, roles: [...roles, { role, person, by, at }] } : full;
    }
    default:
      return body satisfies never;
  }
}

export type Entries = Pick<ReviewView, "notes" | "actions" | "roles">;

/** Merges the records of the review `id`, which are given by the ID under which each is stored. */
export function entriesOf(id: string, records: ReadonlyMap<string, ReviewRecord>): Entries {
  const all = [...records.values()];
  const inOrder = <T extends { readonly at: WallMs }>(entries: readonly T[]) =>
    all.length > 1 ? entries.toSorted((a, b) => a.at - b.at) : entries;
  return {
    notes: inOrder(all.flatMap(({ notes }) => notes)),
    roles: inOrder(all.flatMap(({ roles = [] }) => roles)),
    actions: inOrder(
      [...records].flatMap(([incident, { actions }]) =>
        actions.map((action) => (incident === id ? action : { ...action, incident })),
      ),
    ),
  };
}
