/** Parses a request body and validates it against the route's schema. */

import type { Context } from "hono";
import type { z } from "zod";
import { describeIssue } from "../../host/files/schema-errors.ts";
import { refuse } from "../../runtime/problem.ts";
import { explain } from "./schema.ts";

/** Without a schema the value is null. */
export async function parseBody(c: Context, schema: z.ZodType | null) {
  let json: unknown;
  try {
    json = schema && (await c.req.json());
  } catch (error) {
    return refuse("HOLDFAST_REQUEST_INVALID", `the body is not JSON: ${(error as Error).message}`);
  }
  const result = schema?.safeParse(json, { error: describeIssue });
  if (result?.error) return refuse("HOLDFAST_REQUEST_INVALID", explain(result.error));
  return { kind: "value", value: result?.data ?? null } as const;
}
