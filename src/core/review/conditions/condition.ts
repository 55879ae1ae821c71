/** One thing that is wrong, and what all kinds of them ask of the status. */
import type { RegionName } from "../../model/id.ts";
import { lifeOf } from "../../model/life.ts";
import type { Urgency } from "../../model/notice.ts";
import type { StatusView } from "../../model/status.ts";
import type { SpanMs } from "../../model/time.ts";
import { majorityOf } from "../../model/voters.ts";

export interface Condition {
  /** Kind and subject: `writes-stopped/orders`. */
  readonly key: string;
  /** The code of the remark that it was made from. */
  readonly code?: string;
  readonly urgency: Urgency;
  readonly text: string;
  /** What to do; empty: wait, or the text says it. */
  readonly advice: string;
  /** How long it can be left before customers, or those who watch over them, notice it. Absent: it gets no worse by itself. */
  readonly hurtsInMs?: SpanMs;
  /** The service or member in one region that it is about: the loss of that region explains it. Absent: it is about more. */
  readonly within?: { readonly region: RegionName; readonly subject: string };
}

export const order: Readonly<Record<Urgency, number>> = { page: 0, look: 1, note: 2 };

export function isMoreUrgent(one: Pick<Condition, "urgency">, other: Pick<Condition, "urgency">): boolean {
  return order[one.urgency] < order[other.urgency];
}

export function condition(key: string, urgency: Urgency, text: string, advice = ""): Condition {
  return { key, urgency, text, advice };
}

export function within(region: RegionName, subject: string, found: Condition): Condition {
  return { ...found, within: { region, subject } };
}

/** What people have planned wakes nobody: the hosts of a region in maintenance may be off. */
export function unlessPlanned({ regions }: StatusView, region: RegionName, urgency: Urgency): Urgency {
  const drains = regions.find(({ name }) => name === region)?.drains ?? [];
  return drains.some(({ maintenance }) => maintenance !== undefined) ? "note" : urgency;
}

/** A region that does not may be the one that is cut off, while the others go on. */
export function hearsMajority({ regions }: StatusView): boolean {
  const voters = regions.filter(({ hasAgent }) => hasAgent !== false);
  return voters.length === 0 || majorityOf(voters) <= voters.filter(({ agentAlive }) => agentAlive).length;
}

export function isSilent({ regions }: StatusView, region: RegionName): boolean {
  return regions.some((one) => one.name === region && lifeOf(one) === "silent");
}
