/** Parses the names, addresses and durations that `holdfast init` takes as options and as answers. */
import { isIPv4 } from "node:net";
import { InvalidArgumentError } from "commander";
import { isAnyAddress, isLocal, parseDuration } from "../../core/config/decoding/units.ts";
import { readOnlyMaxAge } from "../../core/config/fields/read-only.ts";
import { type StarterRegion, starterHosts } from "../../core/config/starter.ts";

const namePattern = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
const nameRule = "use lower-case letters, digits and hyphens";

export const canAsk = () => process.stdin.isTTY === true && process.stderr.isTTY === true;

/** `eu-west=10.1.0.5` */
export function parseRegion(text: string, votesOnly: boolean): StarterRegion {
  const [, name = "", host = ""] = /^([^=]+)=(\S+)$/.exec(text.trim()) ?? [];
  if (name === "")
    throw new InvalidArgumentError("must have the form NAME=ADDRESS, such as eu-west=10.1.0.5");
  if (!namePattern.test(name)) throw new InvalidArgumentError(`"${name}" cannot be a name: ${nameRule}`);
  return { name, host: parseHost(host), votesOnly };
}

/** `eu-west=10.1.1.5,10.1.2.5`: a region with a database, and one host in each zone. */
export function parseZones(text: string): StarterRegion {
  const [first = "", ...others] = text.split(",");
  const region = parseRegion(first, false);
  if (hostsMax <= others.length) throw new InvalidArgumentError(`takes at most ${hostsMax} hosts`);
  const moreHosts = others.map((other) => parseHost(other.trim()));
  return moreHosts.length === 0 ? region : { ...region, moreHosts };
}

/** Zones are named by letters. */
const hostsMax = 26;

export function parseHost(text: string): string {
  const host = hostIn(text);
  if (host === null) throw new InvalidArgumentError(`"${text}" is not an address of a host: ${hostRule}`);
  return host;
}

const hostRule = "write an IP address or a host name, without scheme and port, such as 10.1.0.5";

/**
 * The host as URLs have it: in lower case, IPv6 in its short form, without the dot of a zone. Returns null if
 * the text is not a host.
 */
export function hostIn(text: string): string | null {
  const bare = text.replace(/^\[|\]$/g, "").replace(/(?<=[A-Za-z])\.$/, "");
  const url = `http://${bare.includes(":") ? `[${bare}]` : bare}`;
  if (!/^[\p{L}\d.:_-]+$/u.test(bare) || bare.includes("..") || !URL.canParse(url)) return null;
  const host = new URL(url).hostname.replace(/^\[|\]$/g, "");
  // To a URL, "10.2.5" is 10.2.0.5, and "010.1.0.5" is 8.1.0.5.
  return isIPv4(host) && host !== bare ? null : host;
}

/**
 * Returns why these regions cannot form one topology, or null if they can. Regions that are all on
 * one machine count as a trial.
 */
export function incompatibleRegionsReason(given: readonly StarterRegion[]): string | null {
  const regions = given.flatMap(starterHosts).map(({ name, address }) => ({ name, host: address }));
  const own = regions.filter(({ host }) => isLocal(host) || host === "localhost");
  const isTrial = own.length === regions.length && !own.some(({ host }) => isAnyAddress(host));
  const [first] = own;
  if (first !== undefined && !isTrial)
    return `${first.host} refers to the local host in every region: give ${first.name} the address at which the others reach it`;
  for (const [at, one] of regions.entries()) {
    const others = regions.slice(at + 1);
    if (others.some(({ name }) => name === one.name))
      return `two regions are called ${one.name}: give each its own name`;
    const twin = others.find(({ host }) => host === one.host);
    if (twin !== undefined)
      return `${one.name} and ${twin.name} have the same address, ${one.host}: give each the address of its own host`;
  }
  return null;
}

export function parseName(text: string): string {
  if (namePattern.test(text)) return text;
  throw new InvalidArgumentError(nameRule);
}

const maxAgeRule = "a duration between 30s and a year, such as 1h";

function isMaxAge(text: string): boolean {
  const ms = parseDuration(text) ?? 0;
  return readOnlyMaxAge.minMs <= ms && ms <= readOnlyMaxAge.maxMs;
}

export function parseMaxAge(text: string): string {
  if (text === "none" || isMaxAge(text)) return text;
  throw new InvalidArgumentError(`must be ${maxAgeRule}, or none`);
}

export function parseRpo(text: string): string {
  if (1000 <= (parseDuration(text) ?? 0)) return text;
  throw new InvalidArgumentError("must be a duration of at least 1s, such as 5s");
}

export function parseService(text: string): number | null {
  if (text === "none") return null;
  if (isPort(text)) return Number(text);
  throw new InvalidArgumentError('must be a port, such as 8080, or "none"');
}

function isPort(text: string): boolean {
  return /^\d{1,5}$/.test(text) && 1 <= Number(text) && Number(text) <= 65_535;
}

/** One member of etcd, or several with commas between them, as `etcdctl --endpoints` takes them. */
export function parseEndpoints(text: string): readonly string[] {
  const urls = text.split(",").map((one) => one.trim().replace(/\/$/, ""));
  if (urls.every((one) => /^https?:\/\//.test(one) && URL.canParse(one))) return urls;
  throw new InvalidArgumentError("must be a URL for each member, such as http://10.1.0.5:2379");
}

export function collectRegion(votesOnly: boolean) {
  return (text: string, before: readonly StarterRegion[] = []) => [...before, parseRegion(text, votesOnly)];
}
