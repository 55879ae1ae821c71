/**
 * Finds the regions that may serve a request, by the limits on requests within those of the service (SAFE-14).
 *
 * - LIMITS-1. Limits only remove regions. All that match apply together, so a client cannot add a region with a header.
 * - Spellings that a server may treat as equal are equal here: case of names, `_` for `-`, a port or a dot behind the host,
 *   escapes, double slashes, dots and parameters in the path. In doubt, a limit matches.
 */
import type { RegionName } from "../model/id.ts";
import { inNetwork, parseNetwork } from "../model/traffic/network.ts";
import type { RequestMatcher, RequestSovereignty } from "../model/traffic/traffic.ts";

export type AllowedRegions = ReadonlySet<RegionName>;

/** The parts of a request that limits use. */
export interface RequestAttributes {
  readonly host: string;
  readonly path: string;
  /** Names and values in turn. */
  readonly headers: readonly string[];
  /** Address of the client's connection. */
  readonly client: string;
}

/**
 * Returns null if no limit matches, and none is required. The same limits return the same set, so that it can
 * serve as a key.
 */
export type LimitOf = (request: RequestAttributes) => AllowedRegions | null;

/** Number of combinations of limits whose sets are cached, so that clients cannot fill the memory. */
const combinationsMax = 256;

const nowhere: AllowedRegions = new Set();

export function compileSovereignty({ limits, others }: RequestSovereignty): LimitOf {
  const compiled = limits.map(({ when, regions }) => ({
    matches: matcherOf(when),
    regions: new Set(regions) as AllowedRegions,
  }));
  const combinations = new Map<string, AllowedRegions>();
  return (request) => {
    let allowed: AllowedRegions | null = null;
    let which = "";
    for (let at = 0; at < compiled.length; at++) {
      const limit = compiled[at] as (typeof compiled)[number];
      if (!limit.matches(request)) continue;
      which += ` ${at}`;
      if (allowed === null) {
        allowed = limit.regions;
        continue;
      }
      allowed = combinations.get(which) ?? meet(allowed, limit.regions);
      if (combinations.size < combinationsMax) combinations.set(which, allowed);
    }
    return allowed ?? (others === "refuse" ? nowhere : null);
  };
}

function meet(one: AllowedRegions, other: AllowedRegions): AllowedRegions {
  return new Set([...one].filter((region) => other.has(region)));
}

function matcherOf(mark: RequestMatcher): (request: RequestAttributes) => boolean {
  switch (mark.kind) {
    case "header": {
      const name = fieldName(mark.name);
      return ({ headers }) => {
        for (let at = 0; at < headers.length; at += 2)
          if (headers[at + 1] === mark.value && fieldName(headers[at] as string) === name) return true;
        return false;
      };
    }
    case "host": {
      const name = mark.name.toLowerCase();
      const below = name.startsWith("*.") ? name.slice(1) : null;
      return ({ host }) => {
        const asked = hostName(host);
        return below === null ? asked === name : asked.endsWith(below);
      };
    }
    case "path": {
      const prefix = mark.prefix.endsWith("/") ? mark.prefix : `${mark.prefix}/`;
      return ({ path }) =>
        `${plainPath(path, true)}/`.startsWith(prefix) || `${plainPath(path, false)}/`.startsWith(prefix);
    }
    case "network": {
      const network = parseNetwork(mark.cidr);
      // Networks are checked with the table. An invalid one matches all clients, which is the safe choice.
      return ({ client }) => network === null || inNetwork(network, client);
    }
    default:
      return mark satisfies never;
  }
}

function fieldName(name: string): string {
  return name.toLowerCase().replaceAll("_", "-");
}

/** `EU.Example.com.:8080` -> `eu.example.com`. */
export function hostName(host: string): string {
  return host.toLowerCase().replace(/:\d*$/, "").replace(/\.$/, "");
}

/** `//a/./b;v=1/../%65u?x` -> `/a/eu`, as a lenient server may read it. With `climbs` false: `/a/b/eu`, for servers that ignore `..`. */
export function plainPath(path: string, climbs: boolean): string {
  const end = path.search(/[?#]/);
  const raw = end < 0 ? path : path.slice(0, end);
  const decoded = raw.replace(/%([0-9A-Fa-f]{2})/g, (_all, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
  const parts: string[] = [];
  for (const part of decoded.replaceAll("\\", "/").split("/")) {
    const name = part.replace(/;.*$/, "");
    if (name === "..") parts.length = Math.max(0, parts.length - (climbs ? 1 : 0));
    else if (name !== "" && name !== ".") parts.push(name);
  }
  return `/${parts.join("/")}`;
}
