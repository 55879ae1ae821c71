/** Finds certificates that a CA would not issue. */
import type { Draft, Drafts, DraftWarning } from "../draft.ts";

export function certificateWarnings(drafts: Drafts): readonly DraftWarning[] {
  return [...drafts.Edge.flatMap(challengesElsewhere), ...tooManyAlike(drafts)];
}

/** A CA validates on port 80 (RFC 8555, 8.3). Load balancers may forward that to any port. */
function challengesElsewhere(draft: Draft<"Edge">): readonly DraftWarning[] {
  const { http, tls, tcpTls, trustedProxies } = draft.spec;
  if (!(tls?.acme || tcpTls?.acme) || !http?.port || http.port === 80 || trustedProxies) return [];
  return [
    {
      severity: "warning",
      cause: "challenges elsewhere",
      draft,
      path: ["spec", "http"],
      message: `the ACME CA connects to port 80, but this edge listens on ${http.port}`,
      hint: "use http: 0.0.0.0:80, or have port 80 forwarded here",
    },
  ];
}

/** Certificates for the same set of names within seven days: https://letsencrypt.org/docs/rate-limits/ */
const alikeMax = 5;
/** Its staging directory has different limits, as do other CAs. */
const letsEncrypt = /^https:\/\/acme-v02\.api\.letsencrypt\.org[:/]/i;

/** Each edge orders its own, and one for both listeners if they want the same. */
function tooManyAlike(drafts: Drafts): readonly DraftWarning[] {
  const orders = drafts.Edge.flatMap((draft) => {
    const wishes = (["tls", "tcpTls"] as const).flatMap((part) => {
      const acme = draft.spec[part]?.acme;
      return acme ? [{ draft, path: ["spec", part, "acme"], acme }] : [];
    });
    const [first, second] = wishes.map(({ acme }) => JSON.stringify(acme));
    return first === second ? wishes.slice(0, 1) : wishes;
  }).filter(({ acme }) => letsEncrypt.test(acme.directory ?? ""));
  const alike = Map.groupBy(orders, ({ acme }) =>
    (acme.names ?? [])
      .map((name) => name?.toLowerCase())
      .sort()
      .join(" "),
  );
  return [...alike].flatMap(([names, same]) =>
    same.length <= alikeMax
      ? []
      : same.map(
          ({ draft, path }): DraftWarning => ({
            severity: "warning",
            cause: `alike ${names}`,
            draft,
            path,
            message: `Let's Encrypt would issue only ${alikeMax} of these ${same.length} certificates within seven days, since all have the same names`,
            hint: "give some of the edges an additional host name, or your own certificate files (certificates)",
          }),
        ),
  );
}
