/**
 * Detects error messages in successful responses, because many services render an error page with status 200.
 */

const textMax = 120;
const errorPattern =
  /\berror (?:has |was )?(?:occurr?ed|happened|encountered)|\b(?:internal|fatal|database|connection|server|query|sql) error\b|uncaught \w*(?:error|exception)|SQLSTATE|(?:something|things?) went wrong|try again later|temporarily unavailable|\b(?:could not|cannot|can't|unable to|failed to) connect\b/i;

/** Returns the service's error text, or null if the body has none. */
export function errorInPage(text: string, type: string): string | null {
  const found = type.includes("json")
    ? inJson(text)
    : type.includes("html")
      ? inLines(linesOf(text))
      : type.includes("text/plain")
        ? inLines(text.split("\n"))
        : null;
  return found?.slice(0, textMax) ?? null;
}

function inJson(text: string): string | null {
  if (!/"(?:errors?|exception)"/i.test(text)) return null;
  try {
    const body: unknown = JSON.parse(text);
    if (typeof body !== "object" || body === null) return null;
    const [, error] = Object.entries(body).find(([name]) => /^(errors?|exception)$/i.test(name)) ?? [];
    const isNone = !error || (Array.isArray(error) && error.length === 0);
    return isNone ? null : messageOf(error);
  } catch {
    // The body was truncated.
    return null;
  }
}

/** Extracts `x` from `"x"`, `{"message":"x"}` or `[{"message":"x"}]`. */
function messageOf(error: unknown): string {
  const [first] = [error].flat();
  const { message } = (typeof first === "object" && first !== null ? first : {}) as { message?: unknown };
  return typeof message === "string" ? message : typeof first === "string" ? first : JSON.stringify(first);
}

function inLines(lines: readonly string[]): string | null {
  return lines.find((line) => errorPattern.test(line))?.trim() ?? null;
}

/** Extracts the visible text, one line per element. */
function linesOf(html: string): readonly string[] {
  return html
    .replace(/<!--[\s\S]*?-->|<(script|style|template)\b[\s\S]*?<\/\1>/gi, "")
    .replace(/\s+/g, " ")
    .split(/<[^>]*>/);
}
