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
  /** Alternating names and values. */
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

const noRegions: AllowedRegions = new Set();

export function compileSovereignty({ limits, others }: RequestSovereignty): LimitOf {
  const compiled = limits.map(({ when, regions }) => ({
    matches: matcherOf(when),
    regions: new Set(regions) as AllowedRegions,
  }));
  const combinations = new Map<string, AllowedRegions>();
  return (request) => {
    let allowed: AllowedRegions | null = null;
    let cacheKey = "";
    for (let index = 0; index < compiled.length; index++) {
      const limit = compiled[index] as (typeof compiled)[number];
      if (!limit.matches(request)) continue;
      cacheKey += ` ${index}`;
      if (allowed === null) {
        allowed = limit.regions;
        continue;
      }
      allowed = combinations.get(cacheKey) ?? intersect(allowed, limit.regions);
      if (combinations.size < combinationsMax) combinations.set(cacheKey, allowed);
    }
    return allowed ?? (others === "refuse" ? noRegions : null);
  };
}

function intersect(one: AllowedRegions, other: AllowedRegions): AllowedRegions {
  return new Set([...one].filter((region) => other.has(region)));
}

function matcherOf(matcher: RequestMatcher): (request: RequestAttributes) => boolean {
  switch (matcher.kind) {
    case "header": {
      const name = fieldName(matcher.name);
      return ({ headers }) => {
        for (let index = 0; index < headers.length; index += 2)
          if (headers[index + 1] === matcher.value && fieldName(headers[index] as string) === name)
            return true;
        return false;
      };
    }
    case "host": {
      const name = matcher.name.toLowerCase();
      const wildcardSuffix = name.startsWith("*.") ? name.slice(1) : null;
      return ({ host }) => {
        const requested = hostName(host);
        return wildcardSuffix === null ? requested === name : requested.endsWith(wildcardSuffix);
      };
    }
    case "path": {
      const prefix = matcher.prefix.endsWith("/") ? matcher.prefix : `${matcher.prefix}/`;
      return ({ path }) =>
        `${plainPath(path, true)}/`.startsWith(prefix) || `${plainPath(path, false)}/`.startsWith(prefix);
    }
    case "network": {
      const network = parseNetwork(matcher.cidr);
      // Networks are checked with the table. An invalid one matches all clients, which is the safe choice.
      return ({ client }) => network === null || inNetwork(network, client);
    }
    default:
      return matcher satisfies never;
  }
}

function fieldName(name: string): string {
  return name.toLowerCase().replaceAll("_", "-");
}

/** `EU.Example.com.:8080` -> `eu.example.com`. */
export function hostName(host: string): string {
  return host.toLowerCase().replace(/:\d*$/, "").replace(/\.$/, "");
}

/** `//a/./b;v=1/../%65u?x` -> `/a/eu`, as a lenient server may read it. With `resolvesParents` false: `/a/b/eu`, for servers that ignore `..`. */
export function plainPath(path: string, resolvesParents: boolean): string {
  const end = path.search(/[?#]/);
  const raw = end < 0 ? path : path.slice(0, end);
  const decoded = raw.replace(/%([0-9A-Fa-f]{2})/g, (_all, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
  const parts: string[] = [];
  for (const part of decoded.replaceAll("\\", "/").split("/")) {
    const name = part.replace(/;.*$/, "");
    if (name === "..") parts.length = Math.max(0, parts.length - (resolvesParents ? 1 : 0));
    else if (name !== "" && name !== ".") parts.push(name);
  }
  return `/${parts.join("/")}`;
}
