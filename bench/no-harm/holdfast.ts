/** Holdfast as `holdfast init` installs it: two regions and a witness with a WAL copy, TLS, and a fitted lease. */
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parseAllDocuments } from "yaml";
import { AgentClient, operatorConnector } from "../../src/adapters/adapters.ts";
import { conditionsOf } from "../../src/core/review/conditions.ts";
import { untilRedundant } from "../../src/lab/drill.ts";
import { dataStoreName, type RegionLayout } from "../../src/lab/layout.ts";
import { linksWithRoundTrip } from "../../src/lab/net/hub.ts";
import type { NetworkSite } from "../../src/lab/net/site.ts";
import { injectFault } from "../../src/lab/scenarios/inject-fault.ts";
import { startLab, topologyOfLayout } from "../../src/lab/scenarios/lab.ts";
import { saveLogs } from "../../src/lab/scenarios/save-logs.ts";
import { postgresPrograms } from "../peers/requirements.ts";
import { compileEdited, primaryRegionOf } from "../shared/lab.ts";
import { diskMb, roundTripMs, serviceEnvironment, settings, type Twin, type TwinOptions } from "./twin.ts";

export async function startHoldfast({ reportProgress, signal }: TwinOptions): Promise<Twin> {
  Object.assign(process.env, serviceEnvironment, { HOLDFAST_PG_BIN: postgresPrograms });
  const lab = await startLab({
    topology: { ...topologyOfLayout("synchronous"), profile: "fitted" },
    links: linksWithRoundTrip(roundTripMs),
    installed: { withDefaults: true },
    disks: { of: "members", canBeSlow: true, sizeMb: diskMb },
    compile,
    withClocks: false,
    withNames: false,
    rtoMs: 60_000,
    reportProgress,
    signal,
  });
  const { world, network, observer, topology } = lab;
  const primary = primaryRegionOf(lab);
  const [second, witness] = world.layout.regions.filter((one) => one !== primary) as [
    RegionLayout,
    RegionLayout,
  ];
  const hostOf = ({ name }: RegionLayout) => ({
    site: network.regions.find((site) => site.name === name) as NetworkSite,
    processes: world.of(name),
  });
  const entryOf = ({ host, ports }: RegionLayout) => ({
    sql: world.databaseUrl(ports.edgeTcp, host),
    http: `http://${host}:${ports.edge}`,
  });
  const epoch = () => observer.seen.leases.get(dataStoreName)?.epoch ?? 0;
  const firstEpoch = epoch();
  const tokenFile = join(world.layout.secretsDir, "token");
  const access = {
    address: { host: witness.host, port: witness.ports.agent },
    token: readFileSync(tokenFile, "utf8").trim(),
    connector: operatorConnector([tokenFile]),
    timeoutMs: 3000,
  };
  return {
    network,
    hosts: [hostOf(primary), hostOf(second), hostOf(witness)],
    entries: [entryOf(primary), entryOf(second)],
    disk: dirname(primary.member?.dataDir ?? ""),
    postgres: () => world.postgresOf(primary.name),
    changesOfPrimary: () => epoch() - firstEpoch,
    async clone() {
      const context = { world, network, primaryRegion: () => primary.name };
      await injectFault(context, { fault: "member-wiped", at: second.name, after: 0, for: 0 });
      for (const isStreaming of [false, true])
        await observer.until(
          "the clone",
          120_000,
          ({ agents }) =>
            agents.get(second.name)?.members[second.member?.name ?? ""]?.streaming === isStreaming,
          signal,
        );
    },
    diagnostics: () =>
      AgentClient.ask(access, (client) => client.status()).then(
        (view) => conditionsOf(view).map(({ code, text }) => `${code}: ${text}`),
        (error: Error) => [`no status: ${error.message}`],
      ),
    settled: () => untilRedundant(observer, topology, 120_000, signal),
    keepLogs: (to) => saveLogs(world.layout, to),
    async close() {
      // A clean shutdown takes seconds, and nothing is kept.
      for (const { name } of world.layout.regions) world.killRegion(name);
      for (const { name } of world.layout.regions) await world.endPostgres(name);
      await lab.close();
    },
  };
}

/** Also removes the lab's limit on the speed of a clone, which an installation does not have. */
function compile(text: string, file: string) {
  const documents = parseAllDocuments(text);
  const store = documents.find((one) => one.get("kind") === "DataStore");
  store?.setIn(["spec", "settings"], settings);
  store?.deleteIn(["spec", "seeding"]);
  writeFileSync(file, documents.join(""));
  return compileEdited(documents.join(""), file);
}
