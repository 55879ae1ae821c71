/** Parses and formats durations, shares, addresses, origins and paths. */
import type { SpanMs } from "../../model/time.ts";
import type { Address } from "../../model/topology.ts";

const unitMs: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Every way to write a unit, the longest first. */
const unitPattern =
  "(?:milliseconds?|msecs?|ms|seconds?|secs?|s|minutes?|mins?|m|hours?|hrs?|h|days?|d)(?![A-Za-z])";
const amountPattern = `[0-9]{1,12}(?:\\.[0-9]{1,6})? ?${unitPattern}`;
export const durationPattern = `^(?:0|${amountPattern}(?: ?${amountPattern})*)$`;

/**
 * `1500ms`, `1.5s`, `1m30s`, `5 min` -> whole milliseconds. Returns null if the text is not a duration, or
 * finer than a millisecond.
 */
export function parseDuration(text: string): SpanMs | null {
  if (text === "0") return 0;
  if (!new RegExp(durationPattern).test(text)) return null;
  let micros = 0;
  for (const [, amount, unit = ""] of text.matchAll(/([\d.]+) ?([a-z]+)/g)) {
    const short = /^(ms|msec|milli)/.test(unit) ? "ms" : (unit[0] as string);
    micros += Number(amount) * unitMs[short]! * 1000;
  }
  const ms = Math.round(micros) / 1000;
  return Number.isSafeInteger(ms) ? ms : null;
}

/** Limits a duration to what a timer accepts, since a timer of 2^31 ms or more would fire at once. */
export function timerSpan(ms: SpanMs): SpanMs {
  return Math.min(ms, 24 * 86_400_000);
}

export const sharePattern = "^([0-9]{1,3}(?:\\.[0-9]{1,15})?|\\.[0-9]{1,15}) ?(%?)$";

/** `99.99%` or `0.9999` -> 0.9999. Returns null if the text is neither, or outside 0 to 1. */
export function parseShare(text: string): number | null {
  const match = new RegExp(sharePattern).exec(text);
  if (!match) return null;
  // The exponent, not a division: 99.9 / 100 is not the number nearest to 0.999.
  const share = match[2] === "%" ? Number(`${match[1]}e-2`) : Number(match[1]);
  return share <= 1 ? share : null;
}

const hostPattern = "(?:[A-Za-z0-9_](?:[A-Za-z0-9_.-]{0,251}[A-Za-z0-9_])?|\\[[0-9A-Fa-f:.]{2,45}\\])";
export const addressPattern = `^${hostPattern}:[0-9]{1,5}$`;
export const originPattern = `^https?://${hostPattern}(?::[0-9]{1,5})?$`;
export const probePattern = `^(?:(?:tcp|tls)://${hostPattern}:[0-9]{1,5}|dns://${hostPattern})$`;

/** `10.0.0.1:5432`, `db.example:5432`, `[::1]:5432`. The brackets are notation: the host is kept without them. */
export function parseAddress(text: string): Address | null {
  if (!new RegExp(addressPattern).test(text)) return null;
  const colon = text.lastIndexOf(":");
  const port = Number(text.slice(colon + 1));
  const host = text.slice(0, colon).replace(/^\[|\]$/g, "");
  return 1 <= port && port <= 65_535 ? { host, port } : null;
}

export function formatAddress({ host, port }: Address): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Key to compare hosts: equal for all names that a machine has for itself. */
export function hostKey(host: string): string {
  const lower = host.toLowerCase();
  return lower === "localhost" || lower === "::1" ? "127.0.0.1" : lower;
}

/** Whether the host means the local machine everywhere: loopback, or any address. */
export function isLocal(host: string): boolean {
  return isAnyAddress(host) || hostKey(host).startsWith("127.");
}

/** `0.0.0.0` or `::`: a listener there uses every address of the machine, a client connects to the machine itself. */
export function isAnyAddress(host: string): boolean {
  return host === "0.0.0.0" || /^[0:]*:[0:]*$/.test(host);
}

/** Scheme, host and port of a URL without a path, or null for any other text. */
export function parseOrigin(text: string): Address | null {
  if (!new RegExp(originPattern).test(text)) return null;
  const rest = text.slice(text.indexOf("//") + 2);
  if (/(^[^:[\]]+|\])$/.test(rest)) return parseAddress(`${rest}:${text.startsWith("https") ? 443 : 80}`);
  return parseAddress(rest);
}

/** `../data/x` from `/srv/holdfast` -> `/srv/data/x`. POSIX paths, as text: nothing is looked up on a disk. */
export function absolutePath(baseDir: string, path: string): string {
  const parts: string[] = [];
  for (const part of (path.startsWith("/") ? path : `${baseDir}/${path}`).split("/")) {
    if (part === "..") parts.pop();
    else if (part !== "" && part !== ".") parts.push(part);
  }
  return `/${parts.join("/")}`;
}
