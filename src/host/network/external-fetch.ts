/**
 * `fetch` for services of others (`outbound-proxy.ts`), for libraries that take one. All of undici comes with this file, so an agent or edge loads it
 * before it needs it: in an outage a disk may hang, and an upgrade may have replaced the files of a process that runs.
 */
import { fetch as requestPage } from "undici";
import { whyNotReached } from "./certificate-authorities.ts";
import { outboundRouteTo } from "./outbound.ts";

export const externalFetch = (async (target: string | URL, init: RequestInit = {}) => {
  const { url, headers, dispatcher, by } = outboundRouteTo(target);
  const own = new Headers(init.headers);
  for (const [name, value] of Object.entries(headers)) if (!own.has(name)) own.set(name, value);
  const options = { ...init, headers: Object.fromEntries(own), dispatcher };
  try {
    return await requestPage(url, options as Parameters<typeof requestPage>[1]);
  } catch (error) {
    const { cause } = error as Error;
    if (cause instanceof Error && !(cause instanceof DOMException)) cause.message = whyNotReached(cause) + by;
    throw error;
  }
}) as unknown as typeof fetch;
