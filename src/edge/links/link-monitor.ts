/** Watches the links to the edges of the other voting regions. It runs in the main process, and needs no agent or control store. */
import type { RoutingTable, Site } from "../../core/model/routing.ts";
import { isSameJson } from "../../core/traffic/canonical.ts";
import {
  choosePaths,
  costsByRegion,
  directPaths,
  type PathsView,
  type PeerLink,
  probeEveryMs,
} from "../../core/traffic/distance/link-health.ts";
import type { RelayClient } from "../../host/instances/relay-client.ts";
import { logEvent } from "../telemetry/process-log.ts";
import { LinkProbe } from "./link-probe.ts";

export class LinkMonitor {
  readonly region: string;
  readonly #client: RelayClient;
  readonly #onChange: (view: PathsView) => void;
  #probes: readonly LinkProbe[] = [];
  #timer: NodeJS.Timeout | undefined;
  /** The other voting regions. */
  sites: readonly Site[] = [];
  view = directPaths;
  /** Gets the `BusyInstances` that another edge reports. */
  onBusy: ((instances: readonly number[]) => void) | null = null;

  constructor(region: string, client: RelayClient, onChange: (view: PathsView) => void) {
    this.region = region;
    this.#client = client;
    this.#onChange = onChange;
  }

  get hasDownLink(): boolean {
    return this.view.cut.length > 0;
  }

  get links(): readonly PeerLink[] {
    return this.#probes;
  }

  /** The regions that this edge reaches directly, each with the cost of its best link in milliseconds. */
  get reachableRegions(): PeerLink["reaches"] {
    return costsByRegion(this.#probes);
  }

  applyTable(table: RoutingTable): void {
    const sites = (table.sites ?? []).filter(({ region }) => region !== this.region);
    if (isSameJson(sites, this.sites)) return;
    this.sites = sites;
    const previous = this.#probes;
    this.#probes = sites.flatMap(({ region, edges }) =>
      edges.map(
        (admin) =>
          previous.find((probe) => probe.region === region && isSameJson(probe.admin, admin)) ??
          new LinkProbe({ region, admin }, this.#client, (instances) => this.onBusy?.(instances)),
      ),
    );
    for (const probe of previous) if (!this.#probes.includes(probe)) probe.close();
    if (this.#timer === undefined) this.#scheduleProbes();
  }

  close(): void {
    clearTimeout(this.#timer);
    for (const probe of this.#probes) probe.close();
    this.#probes = [];
  }

  /** Each probe counts as a whole interval of silence, so the interval starts when the previous probes were sent, however late. */
  #scheduleProbes(): void {
    // `setImmediate` lets responses be read first that arrived while this process was busy.
    this.#timer = setTimeout(() => setImmediate(() => this.#probeAll()), probeEveryMs).unref();
  }

  #probeAll(): void {
    for (const probe of this.#probes) probe.probe();
    if (this.#probes.length === 0) this.#timer = undefined;
    else this.#scheduleProbes();
    const view = choosePaths(this.#probes);
    if (isSameJson(view, this.view)) return;
    const { cut: downRegions, detours: relaysByRegion } = view;
    if (!isSameJson([downRegions, relaysByRegion], [this.view.cut, this.view.detours]))
      logEvent({ event: "paths-changed", cut: downRegions, detours: relaysByRegion });
    this.view = view;
    this.#onChange(view);
  }
}
