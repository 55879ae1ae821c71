/** Finds the traffic class of a request, which gives its priority, and says whether it is long-running or only reads. */
import type { TrafficClass } from "../model/traffic/degradation.ts";

/** The class of requests that match no other, also in metrics. No class of a topology may have this name. */
export const unclassified: TrafficClass = { name: "other", priority: "standard" };

export interface ClassifiedRequest {
  readonly method: string;
  readonly path: string;
  /** Alternating names and values. */
  readonly headers: readonly string[];
}

export function classOf(
  classes: readonly TrafficClass[] | undefined,
  request: ClassifiedRequest,
): TrafficClass {
  if (classes === undefined) return unclassified;
  return classes.find((each) => matches(each, request)) ?? unclassified;
}

/** Whether the class asks for load shedding. One that only declares how its routes behave does not. */
export function asksForShedding({
  priority,
  latencyTargetMs,
  isLongRunning,
  isReadOnly,
  isWrite,
}: TrafficClass): boolean {
  return (
    priority !== "standard" || latencyTargetMs !== undefined || !(isLongRunning || isReadOnly || isWrite)
  );
}

function matches({ methods, paths, header }: TrafficClass, request: ClassifiedRequest): boolean {
  if (methods && !methods.includes(request.method)) return false;
  if (paths && !paths.some((pattern) => fitsPath(pattern, request.path))) return false;
  return header === undefined || hasField(request.headers, header.name, header.value);
}

/** `/orders/*` matches `/orders/17?full=1`. Matching never backtracks, so it is fast for every pattern. */
export function fitsPath(pattern: string, path: string): boolean {
  const query = path.indexOf("?");
  const end = query < 0 ? path.length : query;
  const first = pattern.indexOf("*");
  if (first < 0) return pattern.length === end && path.startsWith(pattern);
  if (!path.startsWith(pattern.slice(0, first))) return false;
  const parts = pattern.slice(first + 1).split("*");
  const last = parts.pop() as string;
  let at = first;
  for (const part of parts) {
    const found = path.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return at + last.length <= end && path.startsWith(last, end - last.length);
}

function hasField(headers: readonly string[], lowerName: string, value: string | null): boolean {
  for (let at = 0; at < headers.length; at += 2) {
    if ((headers[at] as string).toLowerCase() !== lowerName) continue;
    if (value === null || headers[at + 1] === value) return true;
  }
  return false;
}
