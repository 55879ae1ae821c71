/**
 * The ids of a change of primary, for traces and logs. Agents, edges and fencers of all regions compute the same ones from the epoch,
 * without asking each other.
 */
import { createHash } from "node:crypto";

export interface FailoverIds {
  /** 32 hexadecimal digits. */
  readonly traceId: string;
  /** 16 hexadecimal digits. */
  readonly spanId: string;
}

/** `parts` identify a span within the change. Without them, the IDs are those of the root span. */
export function failoverIds(
  topology: string,
  dataStore: string,
  epoch: number,
  ...parts: readonly (string | number)[]
): FailoverIds {
  const ofChange = [topology, dataStore, epoch];
  return { traceId: digestOf(32, ofChange), spanId: digestOf(16, [...ofChange, ...parts]) };
}

/**
 * Returns log fields for the change. The IDs use OpenTelemetry's names for non-OTLP logs, and the rest match
 * span attributes.
 */
export function failoverFields(
  topology: string,
  dataStore: string,
  epoch: number,
  ...parts: readonly string[]
): Readonly<Record<string, string | number>> {
  const { traceId, spanId } = failoverIds(topology, dataStore, epoch, ...parts);
  return {
    trace_id: traceId,
    span_id: spanId,
    trace_flags: "01",
    "holdfast.data_store": dataStore,
    "holdfast.epoch": epoch,
  };
}

function digestOf(digits: 16 | 32, parts: readonly (string | number)[]): string {
  return createHash("sha256").update(parts.join("/")).digest("hex").slice(0, digits);
}
