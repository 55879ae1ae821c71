/**
 * Checks whether the edges of other regions accept clients, because a service may be healthy behind dead edges, and agents do
 * not check those.
 * Each edge decides independently, and only ranks a region with dead edges last: DNS still returns it if no other region is
 * left. Secondaries get zones that depend on the routing table alone.
 */
import { connect } from "node:net";
import type { RegionName } from "../../core/model/id.ts";
import { observe, unseen, type Window } from "../../core/observe/window.ts";
import { get } from "../../host/network/http.ts";
import type { DnsConfig } from "./dns-config.ts";

type Entrance = DnsConfig["entrances"][string][number];

const everyMs = 1000;
const withinMs = 900;

export class Entrances {
  /** Region -> its edges, with the results of the checks. */
  readonly #regions: ReadonlyMap<RegionName, { readonly at: Entrance; window: Window }[]>;
  readonly #tell: (shut: ReadonlySet<RegionName>) => void;
  #shut = "";

  /** `tell`: called with the regions whose edges are all down, whenever they change. */
  constructor(entrances: DnsConfig["entrances"], tell: (shut: ReadonlySet<RegionName>) => void) {
    this.#regions = new Map(
      Object.entries(entrances).map(([region, all]) => [region, all.map((at) => ({ at, window: unseen }))]),
    );
    this.#tell = tell;
  }

  start(): void {
    if (this.#regions.size > 0) setInterval(() => void this.#look(), everyMs);
  }

  async #look(): Promise<void> {
    await Promise.all(
      [...this.#regions.values()].flat().map(async (one) => {
        one.window = observe(one.window, await isOpen(one.at));
      }),
    );
    const shut = [...this.#regions]
      .filter(([, all]) => all.every(({ window }) => window.sight === "down"))
      .map(([region]) => region);
    if (shut.join() === this.#shut) return;
    this.#shut = shut.join();
    this.#tell(new Set(shut));
  }
}

/** Requires a response if the edge speaks HTTP, because the kernel accepts connections even for a frozen process. */
function isOpen({ host, port, isPlain }: Entrance): Promise<boolean> {
  return new Promise((resolve) => {
    const asking = isPlain
      ? get({ host, port, path: "/.holdfast/livez", agent: false }, (answer) => {
          answer.resume();
          end(answer.statusCode === 200);
        })
      : connect({ host, port }, () => end(true));
    const timer = setTimeout(() => end(false), withinMs);
    const end = (open: boolean): void => {
      clearTimeout(timer);
      asking.destroy();
      resolve(open);
    };
    asking.on("error", () => end(false));
  });
}
