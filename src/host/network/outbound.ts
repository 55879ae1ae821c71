/**
 * Routes all requests to external services: chat, pagers, CAs, DNS and identity providers, and collectors. It
 * honours the environment's proxy, the host's CAs, and credentials in `https://user:password@host`.
 * Holdfast's own processes never connect to each other through a proxy.
 */
import { createSecureContext, type SecureContext } from "node:tls";
import type { Dispatcher } from "undici";
import { systemTrustStore } from "./certificate-authorities.ts";
import { proxyFor } from "./proxy.ts";
import { Agent, ProxyAgent } from "./undici.ts";

export interface OutboundRoute {
  /** Without user and password. */
  readonly url: string;
  /** The Authorization header, if the URL had credentials. */
  readonly headers: Readonly<Record<string, string>>;
  readonly dispatcher: Dispatcher;
  /** A suffix for messages, ` through the proxy HOST`. Empty for a direct connection. */
  readonly by: string;
}

interface Limits {
  /** The only CA to trust, in PEM. Defaults to the host's CAs. */
  readonly root?: string | undefined;
  readonly maxResponseSize?: number;
}

/**
 * With `limits`, returns a dedicated dispatcher that the caller must destroy. Otherwise the dispatcher is
 * shared.
 */
export function outboundRouteTo(target: string | URL, limits?: Limits): OutboundRoute {
  const url = new URL(target);
  const login = `${decodeURIComponent(url.username)}:${decodeURIComponent(url.password)}`;
  const headers = { authorization: `Basic ${Buffer.from(login).toString("base64")}` };
  url.username = "";
  url.password = "";
  const proxy = proxyFor(url);
  return {
    url: url.href,
    headers: login === ":" ? {} : headers,
    dispatcher: limits ? createDispatcher(proxy, limits) : sharedDispatcher(proxy),
    by: proxy === null ? "" : ` through the proxy ${new URL(proxy).host}`,
  };
}

const shared = new Map<string, { readonly trust: SecureContext; readonly dispatcher: Dispatcher }>();

function sharedDispatcher(proxy: string | null): Dispatcher {
  const trust = systemTrustStore();
  const key = proxy ?? "";
  const known = shared.get(key);
  if (known?.trust === trust) return known.dispatcher;
  void known?.dispatcher.close();
  const dispatcher = createDispatcher(proxy, {});
  shared.set(key, { trust, dispatcher });
  return dispatcher;
}

function createDispatcher(proxy: string | null, { root, ...limits }: Limits): Dispatcher {
  const trust = {
    secureContext: root === undefined ? systemTrustStore() : createSecureContext({ ca: root }),
  };
  if (proxy === null) return new Agent({ ...limits, connect: trust });
  // Many proxies open tunnels for TLS alone.
  return new ProxyAgent({ ...limits, uri: proxy, requestTls: trust, proxyTls: trust, proxyTunnel: false });
}
