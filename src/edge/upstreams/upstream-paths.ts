/** Keeps the HTTP connections of each upstream on the current path to its region. */
import { authorityOf, type RelayDialer } from "../../host/instances/relay-client.ts";
import type { Path, Paths } from "../links/paths.ts";
import type { Upstream } from "./upstream.ts";

export class UpstreamPaths {
  readonly #paths: Paths;
  /** The relay of each upstream that is reached through a third region, keyed by `pathUrl`. */
  #relays = new Map<string, Path>();

  constructor(paths: Paths, upstreams: () => Iterable<Upstream>) {
    this.#paths = paths;
    paths.onChange(() => this.#reroute(upstreams()));
  }

  /** Returns a function that opens a tunnel through a third region's relay, or undefined if the instance is reached directly. */
  relayDialerFor(pathUrl: string): RelayDialer | undefined {
    const relay = this.#relays.get(pathUrl);
    return relay ? (authority) => this.#paths.tunnel(relay, authority) : undefined;
  }

  #reroute(upstreams: Iterable<Upstream>): void {
    const decisions = [...upstreams].map(({ pathUrl: url, region, pool, liveness }) => {
      const currentPath = this.#relays.get(url) ?? null;
      const status = this.#paths.statusOf(currentPath, authorityOf(url), region);
      const path = status === "current" ? currentPath : this.#paths.pathTo(authorityOf(url));
      return { url, pool, liveness, status, path };
    });
    // Set first, because closing a connection retries its request at once.
    this.#relays = new Map(decisions.filter(({ path }) => path !== null).map(({ url, path }) => [url, path]));
    for (const { pool, liveness, status } of decisions) {
      if (status === "current") continue;
      liveness.close();
      pool.recycleConnections();
      if (status === "broken") pool.destroyConnections();
    }
  }
}
