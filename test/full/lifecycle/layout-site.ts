/** The hosts of one layout, and the checks that its steps share. */
import assert from "node:assert/strict";
import type { Layout } from "../../../src/core/config/starter.ts";
import { hostViews, memberAndWalCopyViews, type StatusView } from "../../../src/core/model/status.ts";
import { underWrites } from "../../cli/installation/ledger.ts";
import { Host } from "./host.ts";
import { currentPackage, secrets } from "./site.ts";
import { within } from "./within.ts";

/** With this step, the hosts have no IPv4 address. */
const isIpv6 = process.argv.includes("ipv6-firewall");
const addressOf = (ipv4: string) => (isIpv6 ? `2001:db8::${ipv4.replaceAll(".", ":")}` : ipv4);
export const bridge = isIpv6 ? "2001:db8::1" : "10.0.0.1";

export const addresses = {
  west: addressOf("10.1.1.5"),
  "west-b": addressOf("10.1.2.5"),
  "west-c": addressOf("10.1.3.5"),
  east: addressOf("10.2.1.5"),
  north: addressOf("10.3.1.5"),
};
export type Name = keyof typeof addresses;

export class LayoutSite {
  readonly layout: Layout;
  /** The most that the loss of the home region may lose, as `init` printed it. */
  regionLossMs = 0;
  readonly #hosts = new Map<string, Host>();

  constructor(layout: Layout) {
    this.layout = layout;
  }

  host(name: string): Host {
    return this.#hosts.get(name) ?? assert.fail(`there is no host ${name}`);
  }

  get running(): readonly Host[] {
    return [...this.#hosts.values()].filter((host) => host.isOn);
  }

  hostsIn(region: string): readonly Host[] {
    return [...this.#hosts.values()].filter(({ name }) => name.split("-")[0] === region);
  }

  /** Boots a host with a new disk. An earlier one of that name loses its power first. */
  async create(name: Name): Promise<Host> {
    await this.#hosts.get(name)?.cutPower();
    const host = new Host(name, addresses[name]);
    this.#hosts.set(name, host);
    await host.boot();
    return host;
  }

  /** Boots new hosts with the package installed. */
  async provision(names: readonly Name[]): Promise<void> {
    const provision = async (name: Name) => {
      const host = await this.create(name);
      await host.run(`apt-get update -qq; apt-get install -qq ${currentPackage}`);
    };
    await Promise.all(names.map(provision));
  }

  async status(host: string): Promise<StatusView> {
    return JSON.parse(await this.host(host).read("holdfast status --json || true")) as StatusView;
  }

  async primary(askedHost: string): Promise<string | undefined> {
    return (await this.status(askedHost)).dataStores[0]?.primary?.member.replace("pg-", "");
  }

  /** Every host is back and streams, and the loss of the primary's region would have a successor. */
  untilProtected(): Promise<void> {
    return within(180, async () => {
      const status = await this.status("east");
      const store = status.dataStores[0] ?? assert.fail("the status has no data store");
      const lagging = memberAndWalCopyViews(store).filter((one) => one.role !== "primary" && !one.streaming);
      const silent = hostViews(status).filter(({ agentAlive }) => !agentAlive);
      assert.deepEqual(
        [...lagging, ...silent].map(({ name }) => name),
        [],
      );
      for (const loss of store.survival ?? [store.takeover])
        assert.notEqual(loss?.needs ?? "repair", "repair", loss?.text);
    });
  }

  async urlAt(host: string): Promise<string> {
    const { app } = JSON.parse(await this.host(host).read(`cat ${secrets}/postgres.json`)) as { app: string };
    return `postgres://app:${encodeURIComponent(app)}@localhost:7432/shop?host=${this.host(host).address}`;
  }

  /** Writes through the edges of all running hosts during `work`, and judges the writes through the edge of `survivor`. */
  async underWrites(label: string, survivor: string, lossMaxMs: number, work: () => Promise<unknown>) {
    const others = this.running.map(({ name }) => name).filter((name) => ![survivor, "north"].includes(name));
    const url = new URL(await this.urlAt(survivor));
    const urls = [survivor, ...others].map((name) =>
      url.href.replace(this.host(survivor).address, this.host(name).address),
    );
    const { errors, ...result } = await underWrites(urls, work);
    console.log(`${this.layout}, ${label}: ${JSON.stringify({ ...result, errors: errors.length })}`);
    assert.equal(result.bySecondWriter, 0, "two members accepted writes");
    assert.ok(
      lossMaxMs === 0 ? result.lost === 0 : result.lostMs <= lossMaxMs,
      "more was lost than init printed",
    );
    return { ...result, errors };
  }
}
