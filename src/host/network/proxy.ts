/**
 * Selects a URL's proxy as curl does, from `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY`, `NO_PROXY` and their
 * lower-case forms.
 */
import { inNetwork, parseNetwork } from "../../core/model/traffic/network.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** Returns null for a direct connection, which is always used for this host. */
export function proxyFor(url: string | URL, env: Environment = process.env): string | null {
  const { protocol, hostname, port } = new URL(url);
  const field = (name: string) => env[name.toLowerCase()] ?? env[name] ?? "";
  const proxyUrl = field(protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY") || field("ALL_PROXY");
  const host = hostname.replace(/^\[|\]$/g, "").toLowerCase();
  if (proxyUrl === "" || isThisHost(host)) return null;
  const targetPort = port || (protocol === "https:" ? "443" : "80");
  const isDirect = field("NO_PROXY")
    .toLowerCase()
    .split(/[\s,]+/)
    .some((entry) => entry !== "" && matchesEntry(entry, host, targetPort));
  return isDirect ? null : proxyUrl.includes("://") ? proxyUrl : `http://${proxyUrl}`;
}

/**
 * Includes names below `localhost` (RFC 6761, section 6.3). Other loopback addresses follow `NO_PROXY`, as in
 * curl.
 */
function isThisHost(host: string): boolean {
  return /^(127\.0\.0\.1|::1|(.*\.)?localhost\.?)$/.test(host);
}

/** An entry is `*`, a domain with its subdomains, an address or a network, with an optional port. */
function matchesEntry(entry: string, host: string, port: string): boolean {
  const whole = parseNetwork(entry);
  const [, name = "", entryPort = port] = whole ? [entry, entry] : (/^(.*?)(?::(\d+))?$/.exec(entry) ?? []);
  const network = whole ?? parseNetwork(name.replace(/^\[|\]$/g, ""));
  if (entryPort !== port) return false;
  if (network !== null) return inNetwork(network, host);
  const domain = name.replace(/^\*?\./, "");
  return domain === "*" || host === domain || host.endsWith(`.${domain}`);
}
