/** Silences: for a limited time, the problems that they match send no notification. The status still shows them. */
import type { RegionName, ServiceName, StoreName } from "../id.ts";
import { describeSpan } from "../primitives/describe.ts";
import type { SpanMs, WallMs } from "../time.ts";

/** A problem must match every field that is present, but only one of `service` and `dataStore`. An empty scope matches all. */
export interface SilenceScope {
  readonly service?: ServiceName | undefined;
  readonly dataStore?: StoreName | undefined;
  readonly region?: RegionName | undefined;
  /** The code of a diagnostic, such as `budget-burn`. */
  readonly code?: string | undefined;
}

export interface Silence extends SilenceScope {
  readonly by: string;
  readonly why: string;
  readonly until: WallMs;
}

export interface SilenceBody extends SilenceScope {
  readonly by: string;
  readonly why: string;
  /** 0 ends the silence of this scope. */
  readonly forMs: SpanMs;
}

export interface SilencesRecord {
  readonly schema: 1;
  /** At most one for each scope. Those that have ended are dropped at the next change. */
  readonly silences: readonly Silence[];
}

/** A forgotten silence hides a later fault, so longer work must renew it. */
export const silenceMaxMs: SpanMs = 7 * 86_400_000;

/** `alerts of service web in region eu-west`. Equal scopes have equal texts. */
export function describeScope({ service, dataStore, region, code }: SilenceScope): string {
  const parts = [
    service && `of service ${service}`,
    dataStore && `${service ? "and " : ""}of data store ${dataStore}`,
    region && `in region ${region}`,
    code && `with code ${code}`,
  ].filter((part) => part);
  return parts.length === 0 ? "all alerts" : `alerts ${parts.join(" ")}`;
}

export function describeSilences({
  silences = [],
  saidAt = 0,
}: {
  readonly silences?: readonly Silence[];
  readonly saidAt?: WallMs;
}): readonly string[] {
  return silences.map((silence) => {
    const left = describeSpan(60_000 * Math.ceil((silence.until - saidAt) / 60_000));
    return `${silence.by} has silenced ${describeScope(silence)} for another ${left} (${silence.why})`;
  });
}
