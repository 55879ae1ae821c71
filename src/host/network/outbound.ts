/**
 * The one way to services of others: chats, pagers, certificate authorities, DNS and identity providers, collectors. It leads through
 * the proxy that the environment names, trusts whom this host trusts, and logs in with `https://user:password@host`. Our own
 * processes never speak to one another through a proxy.
 */
import { createSecureContext, type SecureContext } from "node:tls";
import type { Dispatcher } from "undici";
import { systemTrustStore } from "./certificate-authorities.ts";
import { proxyFor } from "./proxy.ts";
import { Agent, ProxyAgent } from "./undici.ts";

export interface OutboundRoute {
  /** Without user and password. */
  readonly url: string;
  /** Empty, or the login. */
  readonly headers: Readonly<Record<string, string>>;
  readonly dispatcher: Dispatcher;
  /** Behind the name of the service in a message: ` through the proxy HOST`; empty: the way is direct. */
  readonly by: string;
}

interface Limits {
  /** PEM: the only authority that counts. Absent: those of this host. */
  readonly root?: string | undefined;
  readonly maxResponseSize?: number;
}

/** `limits`: the dispatcher is the caller's own, to be destroyed. Absent: it is shared. */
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
    dispatcher: limits ? dispatcherBy(proxy, limits) : sharedBy(proxy),
    by: proxy === null ? "" : ` through the proxy ${new URL(proxy).host}`,
  };
}

const shared = new Map<string, { readonly trust: SecureContext; readonly dispatcher: Dispatcher }>();

function sharedBy(proxy: string | null): Dispatcher {
  const trust = systemTrustStore();
  const key = proxy ?? "";
  const known = shared.get(key);
  if (known?.trust === trust) return known.dispatcher;
  void known?.dispatcher.close();
  const dispatcher = dispatcherBy(proxy, {});
  shared.set(key, { trust, dispatcher });
  return dispatcher;
}

function dispatcherBy(proxy: string | null, { root, ...limits }: Limits): Dispatcher {
  const trust = {
    secureContext: root === undefined ? systemTrustStore() : createSecureContext({ ca: root }),
  };
  if (proxy === null) return new Agent({ ...limits, connect: trust });
  // Many proxies open tunnels for TLS alone.
  return new ProxyAgent({ ...limits, uri: proxy, requestTls: trust, proxyTls: trust, proxyTunnel: false });
}
