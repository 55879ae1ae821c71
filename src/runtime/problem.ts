/** API errors as RFC 9457 problem details. */
import { type ErrorCode, errorCodes } from "../core/model/error-code.ts";
import type { Problem } from "../core/model/status.ts";

const statuses = {
  HOLDFAST_REQUEST_UNAUTHENTICATED: 401,
  HOLDFAST_REQUEST_FORBIDDEN: 403,
  HOLDFAST_REQUEST_NEEDS_SECOND: 403,
  HOLDFAST_REQUEST_NO_KEY: 403,
  HOLDFAST_REQUEST_PROCESS: 403,
  HOLDFAST_REQUEST_UNKNOWN: 404,
  HOLDFAST_REQUEST_CONFLICT: 409,
  HOLDFAST_DRAIN_REFUSED: 409,
  HOLDFAST_DRILL_REFUSED: 409,
  HOLDFAST_UPGRADE_REFUSED: 409,
  HOLDFAST_MESSAGE_NOT_TAKEN: 409,
  HOLDFAST_REQUEST_TOO_LARGE: 413,
  HOLDFAST_REQUEST_INVALID: 422,
  HOLDFAST_REQUEST_FAILED: 500,
  HOLDFAST_REQUEST_UNAVAILABLE: 503,
  HOLDFAST_REQUEST_OUTCOME_UNKNOWN: 504,
} as const satisfies Partial<Readonly<Record<ErrorCode, number>>>;

export type RequestErrorCode = keyof typeof statuses;

export function problem(code: RequestErrorCode, detail: string): Problem {
  const { means, advice } = errorCodes[code];
  return { type: `urn:holdfast:problem:${code}`, status: statuses[code], title: means, detail, code, advice };
}

export interface Refused {
  readonly kind: "refused";
  readonly problem: Problem;
}

export function refuse(code: RequestErrorCode, detail: string): Refused {
  return { kind: "refused", problem: problem(code, detail) };
}

export function problemResponse(given: Problem, headers: Readonly<Record<string, string>> = {}): Response {
  return new Response(JSON.stringify(given), {
    status: given.status,
    headers: { "content-type": "application/problem+json", ...headers },
  });
}

export const refusal = (code: RequestErrorCode, detail: string) => problemResponse(problem(code, detail));
