/** What the route tables of the API and of the features have in common. */

import { z } from "zod";
import { terminalText } from "../core/model/primitives/terminal-text.ts";

/** Defaults for a read-only route, open to every user with the `see` permission. */
export const readRoute = {
  method: "get",
  needs: ["see"],
  requestSchema: null,
  contentType: "application/json",
} as const;

/** A route that changes something. */
export const writeRoute = { method: "post", contentType: "application/json" } as const;

export function idempotencyKey(effect: string) {
  const description = `send the same key with every retry, so that ${effect} only once`;
  const schema = { type: "string", pattern: "^[!-~]{1,255}$" };
  return { in: "header", name: "Idempotency-Key", description, schema } as const;
}

export const wholeNumber = z.int();
export const millis = z.number().describe("milliseconds");
export const text = z.string();
/** Today's values; a later version may have more. */
export const openEnum = <const Known extends string>(...known: readonly Known[]) =>
  z.union([z.enum(known), z.string()]);
/** A text that users fill, and that others see within a line. A line feed becomes a space, so that it cannot forge a further line. */
export const line = z.string().overwrite((given) => terminalText(given.replace(/[\r\n]+/g, " ")));
export const by = line.min(1).max(200).describe("the requesting user");
export const why = line.max(1000).default("");
