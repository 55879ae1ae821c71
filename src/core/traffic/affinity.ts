/**
 * Finds the key that keeps a request on its upstream. A request without one (null) may go to any upstream.
 */
import type { AffinityRules } from "../model/traffic/traffic.ts";
import type { RequestAttributes } from "./sovereignty.ts";

export function affinityKey(
  rules: AffinityRules,
  { headers, client }: Pick<RequestAttributes, "headers" | "client">,
): string | null {
  switch (rules.kind) {
    case "client":
      return client;
    case "header":
      return fieldOf(headers, rules.name.toLowerCase());
    case "cookie": {
      const cookies = fieldOf(headers, "cookie");
      return cookies === null ? null : cookieOf(cookies, rules.name);
    }
    default:
      return rules satisfies never;
  }
}

/**
 * The attributes with which a response sets the cookie `name`, from the first `;` on, or null if it does not
 * set it.
 */
export function attributesOfSetCookie(headers: readonly string[], name: string): string | null {
  const value = headers.findLast(
    (text, at) =>
      at % 2 === 1 && text.startsWith(`${name}=`) && headers[at - 1]?.toLowerCase() === "set-cookie",
  );
  return value?.replace(/^[^;]*/, "") ?? null;
}

export function fieldOf(headers: readonly string[], lowerName: string): string | null {
  for (let at = 0; at < headers.length; at += 2) {
    const field = headers[at] as string;
    if (field.length === lowerName.length && field.toLowerCase() === lowerName)
      return headers[at + 1] as string;
  }
  return null;
}

/** RFC 6265 section 4.2.1: `a=1; b=2`. Names are case-sensitive. */
function cookieOf(cookies: string, name: string): string | null {
  for (const pair of cookies.split(";")) {
    const equals = pair.indexOf("=");
    if (0 < equals && pair.slice(0, equals).trim() === name) return pair.slice(equals + 1).trim();
  }
  return null;
}
