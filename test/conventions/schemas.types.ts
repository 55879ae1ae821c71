/** Checked by the compiler: OpenAPI describes exactly the fields that the API's handlers return. */

import type { z } from "zod";
import type { SessionBody } from "../../src/agent/api/auth-handlers.ts";
import type { ApiHandlers } from "../../src/agent/api/handlers.ts";
import type { routes } from "../../src/agent/api/routes.ts";
import type { Observation } from "../../src/core/model/database/observation.ts";
import type { AssertNone, FieldMismatch } from "../../src/core/model/schema-fields.ts";
import type { LevelRecord } from "../../src/core/model/traffic/degradation.ts";
import type { AuthHandlers } from "../../src/features/auth/handlers.ts";
import type { Rollout } from "../../src/features/rollout/controller.ts";
import type { HotFile, WarmingProgress } from "../../src/ports/page-cache.ts";

type Routes = typeof routes;
type Result<Name extends keyof ApiHandlers> = Awaited<ReturnType<ApiHandlers[Name]>>;
type Success<Name extends keyof ApiHandlers> = Exclude<Result<Name>, { problem: unknown }>;
type AuthResult<Name extends Exclude<keyof AuthHandlers, "clientSecret">> = Exclude<
  Awaited<ReturnType<AuthHandlers[Name]>>,
  { code: unknown }
>;

/** Response bodies that differ from the result of the handler with the route's name. */
interface Bodies {
  ready: Omit<Result<"ready">, "because">;
  submit: Success<"submit">["record"];
  drain: Success<"drain">["record"];
  cancelOperation: Success<"cancelOperation">["operation"];
  level: LevelRecord;
  injectFault: Success<"injectFault">["order"];
  stopFault: Success<"stopFault">["order"];
  startRun: Success<"startRun">["view"];
  answerRun: Success<"answerRun">["view"];
  upgradeMajor: Success<"upgradeMajor">["record"];
  hotPages: readonly HotFile[];
  topUpCache: WarmingProgress;
  refreshCopy: Observation;
  upgradePiece: { bytes: string };
  changeSecrets: Omit<Success<"changeSecrets">, "kind">;
  run: Result<"runs">[number];
  topology: ReturnType<Rollout["view"]>;
  changeTopology: Exclude<Awaited<ReturnType<Rollout["change"]>>, { problem: unknown }>["view"];
  people: AuthResult<"viewUsers">;
  changePeople: AuthResult<"changeUsers">;
  signEvidence: AuthResult<"signEvidence">;
  audit: AuthResult<"audit">;
  login: SessionBody;
  breakGlass: Partial<SessionBody>;
  wal: Omit<NonNullable<Result<"wal">>, "bytes"> & { bytes: string };
}

type AllBodies = Bodies & { [Name in Exclude<keyof ApiHandlers, keyof Bodies | "events">]: Result<Name> };
type Mismatches = {
  [Name in keyof AllBodies &
    keyof Routes]: `${Name}${FieldMismatch<NonNullable<AllBodies[Name]>, z.output<Routes[Name]["responseSchema"]>>}`;
};

export type OpenApiIsComplete = AssertNone<Mismatches[keyof Mismatches]>;

type Nested<Leaf> = { list?: readonly { byName: Record<string, Leaf | null> }[] };

export type MismatchesAreFound = [
  AssertNone<FieldMismatch<Nested<{ a: 1 }>, Nested<{ a: 1; [other: string]: unknown }>>>,
  // @ts-expect-error A schema that accepts unknown fields still lacks `b`.
  AssertNone<FieldMismatch<Nested<{ a: 1; b?: 1 }>, Nested<{ a: 1; [other: string]: unknown }>>>,
  // @ts-expect-error The schema expects another primitive type.
  AssertNone<FieldMismatch<Nested<{ a: number }>, Nested<{ a: string }>>>,
  // @ts-expect-error The schema rejects null.
  AssertNone<FieldMismatch<Nested<{ a: 1 | null }>, Nested<{ a: 1 }>>>,
  // @ts-expect-error The schema requires an optional field.
  AssertNone<FieldMismatch<Nested<{ a?: 1 }>, Nested<{ a: 1 }>>>,
  // @ts-expect-error The type lacks `b`.
  AssertNone<FieldMismatch<Nested<{ a: 1 }>, Nested<{ a: 1; b?: 1 }>>>,
  // @ts-expect-error The schema lacks a field of one member of a union.
  AssertNone<FieldMismatch<{ a: 1 } | { b: 1 }, { a: 1 }>>,
];
