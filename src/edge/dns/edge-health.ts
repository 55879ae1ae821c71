/**
 * Checks whether the edges of other regions accept clients, because a service may be healthy behind dead edges, and agents do
 * not check those.
 * Each edge decides independently, and only ranks a region with dead edges last: DNS still returns it if no other region is
 * left. Secondaries get zones that depend on the routing table alone.
 */
import { connect } from "node:net";
import type { RegionName } from "../../core/model/id.ts";
import { emptyWindow, observe, type Window } from "../../core/observe/window.ts";
import { get } from "../../host/network/http.ts";
import type { DnsConfig } from "./dns-config.ts";

type EdgesByRegion = DnsConfig["entrances"];
type EdgeAddress = EdgesByRegion[string][number];

const everyMs = 1000;
const timeoutMs = 900;

export class EdgeHealth {
  /** Region -> its edges, with the results of the checks. */
  readonly #regions: ReadonlyMap<RegionName, { readonly address: EdgeAddress; window: Window }[]>;
  readonly #onChange: (downRegions: ReadonlySet<RegionName>) => void;
  #lastReported = "";

  /** `onChange`: called with the regions whose edges are all down, whenever they change. */
  constructor(edges: EdgesByRegion, onChange: (downRegions: ReadonlySet<RegionName>) => void) {
    this.#regions = new Map(
      Object.entries(edges).map(([region, regionEdges]) => [
        region,
        regionEdges.map((address) => ({ address, window: emptyWindow })),
      ]),
    );
    this.#onChange = onChange;
  }

  start(): void {
    if (this.#regions.size > 0) setInterval(() => void this.#checkAll(), everyMs);
  }

  async #checkAll(): Promise<void> {
    await Promise.all(
      [...this.#regions.values()].flat().map(async (edge) => {
        edge.window = observe(edge.window, await acceptsClients(edge.address));
      }),
    );
    const downRegions = [...this.#regions]
      .filter(([, regionEdges]) => regionEdges.every(({ window: { sight: status } }) => status === "down"))
      .map(([region]) => region);
    if (downRegions.join() === this.#lastReported) return;
    this.#lastReported = downRegions.join();
    this.#onChange(new Set(downRegions));
  }
}

/** Requires a response if the edge speaks HTTP, because the kernel accepts connections even for a frozen process. */
function acceptsClients({ host, port, isPlain: isPlainHttp }: EdgeAddress): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = isPlainHttp
      ? get({ host, port, path: "/.holdfast/livez", agent: false }, (response) => {
          response.resume();
          finish(response.statusCode === 200);
        })
      : connect({ host, port }, () => finish(true));
    const timer = setTimeout(() => finish(false), timeoutMs);
    const finish = (isUp: boolean): void => {
      clearTimeout(timer);
      probe.destroy();
      resolve(isUp);
    };
    probe.on("error", () => finish(false));
  });
}
