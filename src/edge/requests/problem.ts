/** Refusals as problem details (RFC 9457), which clients can distinguish by `type`. */
import { grpcStatusFor } from "../../core/traffic/endpoints/grpc.ts";

export interface Problem {
  readonly status: number;
  readonly code: string;
  readonly title: string;
  readonly detail: string;
  /** The `Retry-After` value in seconds, or 0 to omit the header. */
  readonly retryAfterS: number;
}

export function problemBody(problem: Problem, requestId: string): string {
  return JSON.stringify({
    type: `urn:holdfast:problem:${problem.code}`,
    title: problem.title,
    status: problem.status,
    detail: problem.detail,
    code: problem.code,
    requestId,
  });
}

/** Formats a refusal as gRPC status fields, with alternating names and values. */
export function problemStatus({ status, code, detail, retryAfterS }: Problem): string[] {
  const message = `${code}: ${detail}`.toWellFormed().replace(/[^\x20-\x24\x26-\x7e]+/gu, encodeURIComponent);
  const fields = [
    "grpc-status",
    String(grpcStatusFor(status)),
    "grpc-message",
    message,
    "x-holdfast-code",
    code,
  ];
  return retryAfterS > 0 ? [...fields, "grpc-retry-pushback-ms", String(retryAfterS * 1000)] : fields;
}
