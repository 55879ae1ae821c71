/**
 * Whether a commit that was in flight during a failover took effect, judged from its ticket: the transaction's ID and
 * WAL position.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type CommitOutcome,
  commitOutcomeOf,
  type TicketFacts,
} from "../../../../src/edge/sql/continuity/ticket.ts";

const ticket = { xid: "750", position: 1000, timeline: 1 };
const first = (at: number) => ({ parent: 1, timeline: 2, at });
const second = (at: number) => ({ parent: 2, timeline: 3, at });

const verdicts: Readonly<Record<string, readonly [TicketFacts, CommitOutcome]>> = {
  "its ticket and its commit were replayed": [
    { status: "committed", timeline: 2, forks: [first(1000)] },
    "committed",
  ],
  "another transaction has its ID": [
    { status: "committed", timeline: 2, forks: [first(999)] },
    "not-committed",
  ],
  "a running transaction has its ID": [
    { status: "in progress", timeline: 2, forks: [first(999)] },
    "not-committed",
  ],
  "only its ticket was replayed": [{ status: "aborted", timeline: 2, forks: [first(2000)] }, "not-committed"],
  "the new primary has not assigned its ID yet": [
    { status: "future", timeline: 2, forks: null },
    "not-committed",
  ],
  "it survived two failovers": [
    { status: "committed", timeline: 3, forks: [first(1000), second(3000)] },
    "committed",
  ],
  "the first of two failovers lost it": [
    { status: "committed", timeline: 3, forks: [first(999), second(3000)] },
    "not-committed",
  ],
  "the current timeline does not descend from the second primary's": [
    { status: "committed", timeline: 3, forks: [first(1000), { ...second(999), parent: 1 }] },
    "unknown",
  ],
  "the timeline switch points are unknown": [{ status: "committed", timeline: 3, forks: null }, "unknown"],
  "the server's timeline is newer than the routing table's": [
    { status: "committed", timeline: 3, forks: [first(1000)] },
    "unknown",
  ],
  "the same primary still runs it": [{ status: "in progress", timeline: 1, forks: [] }, "unknown"],
  "it is too old for pg_xact_status": [{ status: "", timeline: 2, forks: [first(1000)] }, "unknown"],
};
for (const [name, [facts, verdict]] of Object.entries(verdicts))
  test(`the outcome of an in-flight commit is ${verdict} if ${name}`, () =>
    assert.equal(commitOutcomeOf(ticket, facts), verdict));
