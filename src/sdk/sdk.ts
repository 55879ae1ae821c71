/**
 * The exports of `holdfast/sdk`: idempotency keys, request context, degradation flags and trace propagation.
 */
export type { Answer, Reply } from "./answer.ts";
export { fastifyContext, honoContext, nodeContext } from "./carry-context.ts";
export {
  type EdgeTold,
  onRequestContext,
  type RequestContext,
  requestContext,
  runInContext,
} from "./context.ts";
export { expressErrors, idempotentExpress } from "./express.ts";
export { fastifyErrors, idempotentFastify } from "./fastify.ts";
export { honoErrors, idempotentHono } from "./hono.ts";
export { createIdempotency, type Idempotency, type IdempotencyOptions } from "./idempotency.ts";
export { memoryIdempotency } from "./in-process.ts";
export { joinWork } from "./join-work.ts";
export type { Call, Work } from "./keys.ts";
export { type Flags, type LevelFlags, levelFlags } from "./level-flags.ts";
export { idempotencyMigration } from "./memory.ts";
export { idempotentListener, nodeErrors } from "./node-http.ts";
export type { Asked, AsyncRoute, Route } from "./route.ts";
export type { SqlResult, SqlSession } from "./session.ts";
export { sharedDataAge } from "./shared-data.ts";
export { positionHeaders, recordPositions, tracedFetch, traceHeaders } from "./trace.ts";
export { idempotentWeb, type WebRoute, webErrors } from "./web.ts";
