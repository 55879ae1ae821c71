/**
 * Finds the request headers that may identify a user, so that the edge never caches one user's response for another.
 *
 * - CREDENTIAL-1. Every header counts as a credential unless it is listed here. Applications choose their own names for API
 *   keys and tenants, so a list of credentials could never be complete.
 */

const anonymousFields: ReadonlySet<string> = new Set(
  [
    // Sent by browsers and HTTP libraries.
    "host accept accept-charset accept-encoding accept-language user-agent referer origin priority dnt sec-gpc save-data",
    "upgrade-insecure-requests purpose sec-purpose service-worker x-requested-with content-length content-type",
    "cache-control pragma range if-range if-match if-none-match if-modified-since if-unmodified-since",
    // Added by the edge, and by load balancers in front of it. An authenticating proxy adds others, such as `x-forwarded-user`.
    "via forwarded x-forwarded-for x-forwarded-host x-forwarded-port x-forwarded-prefix x-forwarded-proto x-forwarded-scheme",
    "x-forwarded-server x-real-ip x-scheme cdn-loop cf-connecting-ip cf-ipcountry cf-ray cf-visitor",
    // Tracing.
    "x-request-id traceparent tracestate x-amzn-trace-id x-cloud-trace-context",
  ].flatMap((line) => line.split(" ")),
);

/** The edge strips `x-holdfast-` headers from clients, and then adds its own. */
const anonymousPrefixes = ["sec-fetch-", "sec-ch-", "x-holdfast-"];

/** The lower-case names of the possible credentials among `headers`, which alternates names and values. */
export function credentialsOf(headers: readonly string[]): readonly string[] {
  const names: string[] = [];
  for (let at = 0; at < headers.length; at += 2) {
    const name = (headers[at] as string).toLowerCase();
    if (!anonymousFields.has(name) && !anonymousPrefixes.some((prefix) => name.startsWith(prefix)))
      names.push(name);
  }
  return names;
}
