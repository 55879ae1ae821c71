/** Reads the body of a request by the schema of its route. */

import type { Context } from "hono";
import type { z } from "zod";
import type { Problem } from "../../core/model/status.ts";
import { tellIssue } from "../../host/files/schema-errors.ts";
import { problem } from "../../runtime/problem.ts";
import { explain } from "./schema.ts";

export type Read<T> =
  | { readonly kind: "value"; readonly value: T }
  | { readonly kind: "problem"; readonly problem: Problem };

export async function parseBody<S extends z.ZodType>(c: Context, schema: S): Promise<Read<z.output<S>>> {
  let given: unknown;
  try {
    given = await c.req.json();
  } catch (error) {
    const detail = `the body is not JSON: ${(error as Error).message}`;
    return { kind: "problem", problem: problem("HOLDFAST_REQUEST_INVALID", detail) };
  }
  const result = schema.safeParse(given, { error: tellIssue });
  if (result.success) return { kind: "value", value: result.data };
  return { kind: "problem", problem: problem("HOLDFAST_REQUEST_INVALID", explain(result.error)) };
}
