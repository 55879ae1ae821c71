/** Validates the trusted proxies, concurrency limits, certificates and process count of each edge. */
import { parseNetwork } from "../../model/traffic/network.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

export function edgeViolations(drafts: Drafts): readonly Violation[] {
  const violations: Violation[] = [];
  for (const draft of drafts.Edge) {
    const { trustedProxies, concurrency } = draft.spec;
    for (const [index, network] of (trustedProxies ?? []).entries()) {
      if (network === undefined || parseNetwork(network)) continue;
      const message = `${quote(network)} is not a network`;
      const hint = "write an address, or a network such as 10.2.0.0/16 or 2001:db8::/32";
      violations.push({ draft, path: ["spec", "trustedProxies", index], message, hint });
    }
    const { least, most } = concurrency ?? {};
    if (least !== undefined && most !== undefined && most < least) {
      const message = `"least" (${least}) is greater than "most" (${most})`;
      const hint = "the edge adjusts its limit between these two values";
      violations.push({ draft, path: ["spec", "concurrency", "least"], message, hint });
    }
  }
  return [...violations, ...drafts.Edge.flatMap(certificateViolations), ...bulkheadViolations(drafts)];
}

function certificateViolations(draft: Draft<"Edge">): readonly Violation[] {
  return (["tls", "tcpTls"] as const).flatMap((field): readonly Violation[] => {
    const listener = draft.spec[field];
    if (!listener) return [];
    const { acme } = listener;
    if (field === "tls" && acme === null && listener.certificates === null) {
      const message = `${field} has no certificate`;
      const hint = "name certificate files (certificates), or a CA that issues one (acme)";
      return [{ draft, path: ["spec", field], message, hint }];
    }
    if (!acme) return [];
    const names = (acme.names ?? []).map((name) => name?.toLowerCase());
    const duplicates = names.flatMap((name, index): readonly Violation[] => {
      if (name === undefined || names.indexOf(name) === index) return [];
      const path = ["spec", field, "acme", "names", index];
      return [{ draft, path, message: `${quote(name)} is listed twice`, hint: "remove one of the two" }];
    });
    if (draft.spec.http !== null) return duplicates;
    const message = "the CA could not validate these names: the edge has no listener for plain HTTP";
    const hint = "add one to the edge, such as http: 0.0.0.0:80";
    return [...duplicates, { draft, path: ["spec", field, "acme"], message, hint }];
  });
}

/** Each process needs a share of at least one request, or it would refuse all clients. */
function bulkheadViolations(drafts: Drafts): readonly Violation[] {
  const counts = drafts.Edge.flatMap((edge) =>
    typeof edge.spec.processes === "number" ? [{ edge, processes: edge.spec.processes }] : [],
  );
  const largest = counts.sort((a, b) => b.processes - a.processes)[0];
  if (largest === undefined) return [];
  const { edge, processes } = largest;
  return drafts.Service.flatMap((draft) =>
    (["connections", "requests"] as const).flatMap((field) => {
      const limit = draft.spec.bulkhead?.[field];
      if (limit === undefined || processes <= limit) return [];
      const message = `${limit} cannot be divided among ${processes} processes of ${quote(edge.name ?? "an edge")}`;
      const hint = `use at least ${processes}, or give the edge fewer processes`;
      const related = { draft: edge, path: ["spec", "processes"], label: "the processes" };
      return [{ draft, path: ["spec", "bulkhead", field], message, hint, related }];
    }),
  );
}
