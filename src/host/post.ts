/** Posts JSON to a service elsewhere, and says in a sentence what went wrong. */
import { whyNotReached } from "./authorities.ts";
import { request } from "./undici.ts";
import { wayOutTo } from "./way-out.ts";

export type PostOutcome = { readonly kind: "sent" } | { readonly kind: "failed"; readonly because: string };

const within = (signal: AbortSignal) => AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
const timeoutMs = 10_000;

export async function post(
  url: string,
  body: string,
  headers: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<PostOutcome> {
  let by = "";
  try {
    const way = wayOutTo(url);
    by = way.by;
    const answer = await request(way.url, {
      method: "POST",
      body,
      headers: { "content-type": "application/json", ...way.headers, ...headers },
      signal: within(signal),
      dispatcher: way.dispatcher,
    });
    const text = await answer.body.text();
    if (answer.statusCode < 300) return { kind: "sent" };
    const { location } = answer.headers;
    const said =
      typeof location === "string" && URL.canParse(location, way.url)
        ? `it leads to ${new URL(location, way.url).origin}, and messages follow no redirect: name the address that it leads to`
        : text.replace(/\s+/g, " ").trim().slice(0, 200);
    return {
      kind: "failed",
      because: `${hostOf(url)}${by} answered ${answer.statusCode}${said && `: ${said}`}`,
    };
  } catch (error) {
    const reason =
      (error as Error).name === "TimeoutError" ? "no answer in time" : whyNotReached(error as Error);
    return { kind: "failed", because: `${hostOf(url)}${by}: ${reason}` };
  }
}

/** The rest of an address is often a secret. */
function hostOf(url: string): string {
  return URL.canParse(url) ? new URL(url).host : "the address is no URL";
}
