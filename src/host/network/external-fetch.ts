/**
 * A `fetch` for external services (`outbound.ts`), for libraries that accept one. It loads all of undici, so
 * agents and edges import it in advance: a disk may hang during an outage, and an upgrade may replace a
 * running process's files.
 */
import { fetch as requestPage } from "undici";
import { whyNotReached } from "./certificate-authorities.ts";
import { outboundRouteTo } from "./outbound.ts";

export const externalFetch = (async (target: string | URL, init: RequestInit = {}) => {
  const { url, headers, dispatcher, by } = outboundRouteTo(target);
  const mergedHeaders = new Headers(init.headers);
  for (const [name, value] of Object.entries(headers))
    if (!mergedHeaders.has(name)) mergedHeaders.set(name, value);
  const options = { ...init, headers: Object.fromEntries(mergedHeaders), dispatcher };
  try {
    return await requestPage(url, options as Parameters<typeof requestPage>[1]);
  } catch (error) {
    const { cause } = error as Error;
    if (cause instanceof Error && !(cause instanceof DOMException)) cause.message = whyNotReached(cause) + by;
    throw error;
  }
}) as unknown as typeof fetch;
