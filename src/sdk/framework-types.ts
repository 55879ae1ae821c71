/**
 * Infers each framework's request type for routes, with type-only imports. If a framework is not installed,
 * its types resolve to `any` and the SDK's fallback applies.
 */
// biome-ignore-all lint/suspicious/noTsIgnore: a service has one of them, and the others are missing.
/** @ts-ignore */
import type { Request as RequestOfExpress } from "express";
/** @ts-ignore */
import type { FastifyRequest as RequestOfFastify } from "fastify";
/** @ts-ignore */
import type { Context as ContextOfHono } from "hono";

type OrElse<Type, Else> = 0 extends 1 & Type ? Else : Type;

export type ExpressRequest<Else> = OrElse<RequestOfExpress, Else>;
export type FastifyRequest<Else> = OrElse<RequestOfFastify, Else>;
// biome-ignore lint/suspicious/noExplicitAny: variables of the service's own.
export type HonoContext<Else> = OrElse<ContextOfHono<any>, Else>;
