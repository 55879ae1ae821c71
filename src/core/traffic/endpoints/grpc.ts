/** The rules of gRPC that an edge needs: which methods may be retried, what a status means for error rates, and deadlines. */
import type { SpanMs } from "../../model/time.ts";
import type { GrpcMethods } from "../../model/traffic/instances.ts";
import { fitsPath } from "../classes.ts";

/** Health checks and server reflection. */
const builtIn = /^\/grpc\.(health|reflection)\.v1(alpha)?\./;

export type MethodKind = "read-only" | "idempotent" | "write";

export function methodKindOf(methods: GrpcMethods | undefined, path: string): MethodKind {
  const matches = (pattern: string) => fitsPath(pattern, path);
  if (builtIn.test(path) || methods?.readOnly.some(matches)) return "read-only";
  return methods?.idempotent.some(matches) ? "idempotent" : "write";
}

/** `application/grpc-web` is ordinary HTTP: its trailers are in the body. */
export function isGrpcType(contentType: string): boolean {
  return /^application\/grpc(?:$|[+;])/i.test(contentType);
}

/**
 * By status code: its name, and the HTTP status that counts in its place, as in `google.rpc.Code`. UNIMPLEMENTED is 404 instead of 501,
 * because clients cause it, and many tools try methods until one exists.
 */
const statuses = [
  ["OK", 200],
  ["CANCELLED", 499],
  ["UNKNOWN", 500],
  ["INVALID_ARGUMENT", 400],
  ["DEADLINE_EXCEEDED", 504],
  ["NOT_FOUND", 404],
  ["ALREADY_EXISTS", 409],
  ["PERMISSION_DENIED", 403],
  ["RESOURCE_EXHAUSTED", 429],
  ["FAILED_PRECONDITION", 400],
  ["ABORTED", 409],
  ["OUT_OF_RANGE", 400],
  ["UNIMPLEMENTED", 404],
  ["INTERNAL", 500],
  ["UNAVAILABLE", 503],
  ["DATA_LOSS", 500],
  ["UNAUTHENTICATED", 401],
] as const;

export interface GrpcOutcome {
  readonly name: (typeof statuses)[number][0];
  readonly httpStatus: number;
}

/** `grpcStatus`: the value of the field. Clients read a missing or invalid one as UNKNOWN. */
export function outcomeOf(grpcStatus: string | undefined): GrpcOutcome {
  const [name, httpStatus] =
    statuses[/^\d{1,2}$/.test(grpcStatus ?? "") ? Number(grpcStatus) : 2] ?? statuses[2];
  return { name, httpStatus };
}

/** The `grpc-status` for a refusal by the edge. */
export function grpcStatusFor(httpStatus: number): number {
  const byHttpStatus: Readonly<Record<number, number>> = {
    403: 7,
    404: 12,
    408: 4,
    502: 14,
    503: 14,
    504: 4,
  };
  return byHttpStatus[httpStatus] ?? 13;
}

const unitsMs: Readonly<Record<string, SpanMs>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** Reads `grpc-timeout`. Returns null if it is missing or invalid. */
export function parseTimeout(text: string | undefined): SpanMs | null {
  const [, amount, unit = ""] = /^(\d{1,8})([HMSmun])$/.exec(text ?? "") ?? [];
  return amount === undefined ? null : Number(amount) * (unitsMs[unit] as SpanMs);
}

/** Rounded up, so that the service does not give up before its client. The field has at most eight digits. */
export function formatTimeout(leftMs: SpanMs): string {
  const amountIn = (unit: string) => Math.max(1, Math.ceil(leftMs / (unitsMs[unit] as SpanMs)));
  const unit = ["m", "S", "M"].find((one) => amountIn(one) < 1e8) ?? "H";
  return `${amountIn(unit)}${unit}`;
}
