/** Frameworks whose `redirect()` throws. Such a throw is the response of work that succeeded, not a failure. */

const isRedirect = (status: unknown) => [301, 302, 303, 307, 308].includes(status as number);

/** Returns null if `thrown` is not a redirect. */
export function redirectIn(thrown: unknown): Response | null {
  // React Router and Remix.
  if (thrown instanceof Response) return isRedirect(thrown.status) ? thrown : null;
  if (typeof thrown !== "object" || thrown === null) return null;
  const { digest, status, location, getResponse } = thrown as Readonly<Record<string, unknown>>;
  // Next.js: `NEXT_REDIRECT;replace;/orders/7;307;`. The location may contain semicolons.
  const [, to, code] =
    /^NEXT_REDIRECT;\w+;(.*);(\d{3});$/s.exec(typeof digest === "string" ? digest : "") ?? [];
  if (to !== undefined) return new Response(null, { status: Number(code), headers: { location: to } });
  if (!isRedirect(status)) return null;
  // Hono's `HTTPException`.
  if (typeof getResponse === "function") return getResponse.call(thrown) as Response;
  // SvelteKit. An error of an HTTP client may have the same fields, and is a failure.
  if (thrown instanceof Error || typeof location !== "string") return null;
  return new Response(null, { status: status as number, headers: { location } });
}
