/** Checks an edge for mistakes between its fields. */
import { parseNetwork } from "../../model/traffic/network.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

export function edgeViolations(drafts: Drafts): readonly Violation[] {
  const found: Violation[] = [];
  for (const draft of drafts.Edge) {
    const { trustedProxies, concurrency } = draft.spec;
    for (const [index, network] of (trustedProxies ?? []).entries()) {
      if (network === undefined || parseNetwork(network)) continue;
      const message = `${quote(network)} is not a network`;
      const hint = "write an address, or a network such as 10.2.0.0/16 or 2001:db8::/32";
      found.push({ draft, path: ["spec", "trustedProxies", index], message, hint });
    }
    const { least, most } = concurrency ?? {};
    if (least !== undefined && most !== undefined && most < least) {
      const message = `"least" (${least}) is greater than "most" (${most})`;
      const hint = "the edge adjusts its limit between these two values";
      found.push({ draft, path: ["spec", "concurrency", "least"], message, hint });
    }
  }
  return [...found, ...drafts.Edge.flatMap(certificates), ...bulkheads(drafts)];
}

function certificates(draft: Draft<"Edge">): readonly Violation[] {
  return (["tls", "tcpTls"] as const).flatMap((part): readonly Violation[] => {
    const listener = draft.spec[part];
    if (!listener) return [];
    const { acme } = listener;
    if (part === "tls" && acme === null && listener.certificates === null) {
      const message = `${part} has no certificate`;
      const hint = "name certificate files (certificates), or a CA that issues one (acme)";
      return [{ draft, path: ["spec", part], message, hint }];
    }
    if (!acme) return [];
    const names = (acme.names ?? []).map((name) => name?.toLowerCase());
    const twice = names.flatMap((name, index): readonly Violation[] => {
      if (name === undefined || names.indexOf(name) === index) return [];
      const path = ["spec", part, "acme", "names", index];
      return [{ draft, path, message: `${quote(name)} is listed twice`, hint: "remove one of the two" }];
    });
    if (draft.spec.http !== null) return twice;
    const message = "the CA could not validate these names: the edge has no listener for plain HTTP";
    const hint = "add one to the edge, such as http: 0.0.0.0:80";
    return [...twice, { draft, path: ["spec", part, "acme"], message, hint }];
  });
}

/** Each process needs a share of at least one request, or it would refuse all clients. */
function bulkheads(drafts: Drafts): readonly Violation[] {
  const counts = drafts.Edge.flatMap((edge) =>
    typeof edge.spec.processes === "number" ? [{ edge, processes: edge.spec.processes }] : [],
  );
  const largest = counts.sort((a, b) => b.processes - a.processes)[0];
  if (largest === undefined) return [];
  const { edge, processes } = largest;
  return drafts.Service.flatMap((draft) =>
    (["connections", "requests"] as const).flatMap((part) => {
      const limit = draft.spec.bulkhead?.[part];
      if (limit === undefined || processes <= limit) return [];
      const message = `${limit} cannot be divided among ${processes} processes of ${quote(edge.name ?? "an edge")}`;
      const hint = `use at least ${processes}, or give the edge fewer processes`;
      const first = { draft: edge, path: ["spec", "processes"], label: "the processes" };
      return [{ draft, path: ["spec", "bulkhead", part], message, hint, first }];
    }),
  );
}
