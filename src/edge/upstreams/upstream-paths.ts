/** Keeps the HTTP connections of each upstream on the current path to its region. */
import type { Socket } from "node:net";
import { authorityOf } from "../../host/instances/relay-client.ts";
import type { Path, Paths } from "../links/paths.ts";
import type { Upstream } from "./upstream.ts";

export class UpstreamPaths {
  readonly #paths: Paths;
  /** By URL, for the upstreams on a second path. */
  #relays = new Map<string, Path>();

  constructor(paths: Paths, upstreams: () => Iterable<Upstream>) {
    this.#paths = paths;
    paths.onChange(() => this.#reroute(upstreams()));
  }

  /** undefined: the instance is reached directly. */
  tunnelTo(url: string): (() => Promise<Socket>) | undefined {
    const relay = this.#relays.get(url);
    return relay ? () => this.#paths.tunnel(relay, authorityOf(url)) : undefined;
  }

  #reroute(upstreams: Iterable<Upstream>): void {
    const judged = [...upstreams].map(({ url, region, pool, liveness }) => {
      const before = this.#relays.get(url) ?? null;
      const verdict = this.#paths.judge(before, authorityOf(url), region);
      const path = verdict === "current" ? before : this.#paths.pathTo(authorityOf(url));
      return { url, pool, liveness, verdict, path };
    });
    // Set first, because closing a connection retries its request at once.
    this.#relays = new Map(judged.filter(({ path }) => path !== null).map(({ url, path }) => [url, path]));
    for (const { pool, liveness, verdict } of judged) {
      if (verdict === "current") continue;
      liveness.close();
      pool.renew();
      if (verdict === "broken") pool.cut();
    }
  }
}
