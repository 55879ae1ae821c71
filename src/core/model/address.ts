/** Converts between network addresses and URLs. */
import type { Address } from "./topology.ts";

/** Returns a URL such as `http://10.1.0.5:7400` or `http://[::1]:7400`. */
export function urlOf({ host, port }: Address): string {
  return `http://${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/** The host part of an agent's URL, or an empty string if there is no URL. */
export function hostIn(url = ""): string {
  return url.replace(/^https?:\/\//, "").replace(/:\d+$/, "");
}

/** Removes the credentials from a URL, so that it can be displayed. */
export function withoutCredentials(url: string): string {
  return url.replace(/^(https?:\/\/)[^/?#]*@/i, "$1");
}

/** Whether the same name means a different server on each host: a loopback or link-local address. */
export function isHostLocal(name: string): boolean {
  return /^(localhost$|127\.[\d.]+$|169\.254\.[\d.]+$|::1$|fe80:)/i.test(name);
}
