/** Finds invalid hosts, and addresses that the system reads differently than users expect. */
import { parseNetwork } from "../../model/traffic/network.ts";

export interface HostNameProblem {
  readonly message: string;
  /** The probable intention, if known. */
  readonly instead: string | null;
}

/** Returns null if no problem is known. `host` has no brackets. */
export function hostNameProblem(host: string): HostNameProblem | null {
  if (host.includes(":"))
    return parseNetwork(host) ? null : { message: `${host} is not a valid IPv6 address`, instead: null };
  if (!/^[0-9.]+$/.test(host)) {
    // RFC 1123, section 2.1.
    if (/\.[0-9]+$/.test(host))
      return {
        message: `${host} is not a valid host name, since a host name cannot end in a number`,
        instead: null,
      };
    const isName = host.split(".").every((label) => 0 < label.length && label.length <= 63);
    return isName
      ? null
      : { message: `${host} is not a valid host name`, instead: host.replace(/\.{2,}/g, ".") };
  }
  const plain = host.replace(/(^|\.)0+(?=\d)/g, "$1");
  const asRead = readIpv4(host);
  if (asRead !== null && !host.includes("."))
    return { message: `the system reads the host ${host} as ${asRead}`, instead: null };
  if (asRead !== null && host.split(".").length < 4) {
    // `127.1` is a common shorthand, and works as intended.
    if (asRead.startsWith("127.")) return null;
    const message = `${host} lacks a number: an IPv4 address has four, and the system reads this as ${asRead}`;
    return { message, instead: null };
  }
  if (asRead !== null && (asRead === plain || asRead === host)) return null;
  const instead = readIpv4(plain) === plain ? plain : null;
  if (asRead === null) return { message: `${host} is not a valid IPv4 address`, instead };
  return {
    message: `the system reads ${host} as ${asRead}, because a leading zero means an octal number`,
    instead,
  };
}

/**
 * Reads an address like `inet_aton`, for which `010` is 8 and `127.1` is `127.0.0.1`. Returns null if it is
 * not an address.
 */
function readIpv4(host: string): string | null {
  const parts = host.split(".");
  const numbers = parts.map((part) => {
    if (part === "" || (/^0\d/.test(part) && /[89]/.test(part))) return Number.NaN;
    return Number.parseInt(part, /^0\d/.test(part) ? 8 : 10);
  });
  const last = numbers.pop() as number;
  const room = 256 ** (4 - numbers.length);
  if (parts.length > 4 || numbers.some((each) => !(each <= 255)) || !(last < room)) return null;
  const tail = Array.from({ length: 4 - numbers.length }, (_, at) => Math.floor(last / 256 ** at) % 256);
  return [...numbers, ...tail.reverse()].join(".");
}
