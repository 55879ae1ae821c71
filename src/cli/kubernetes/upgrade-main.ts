/** `upgrade-main.ts SECONDS STATEFULSET...`: the chart's upgrade job. It replaces one pod at a time, and stops at the first failure. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { leafFileOf, needsRenewal, trustDirectoryOf } from "../../adapters/adapters.ts";
import { certificatesOf } from "../../agent/process/keys/entitlements.ts";
import { renewByRequest } from "../../agent/process/keys/requests.ts";
import { hostViews } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { nullWhilePending } from "../connect.ts";
import { handoverOf, notResumedReason, takeTurn } from "../container/handover.ts";
import { syncSecrets } from "../container/mounted-secrets.ts";
import { exit, fail } from "../exit.ts";
import { orReportError } from "../failure.ts";
import { print, progress } from "../output/print.ts";
import { makeEtcdCertificate } from "../setup/etcd-certificates.ts";
import { filesIn } from "../setup/host.ts";
import { requireTopology } from "../topology/topology-file.ts";
import { type UpgradedHost, upgradePod } from "./pod-upgrade.ts";
import { mountPath, volumePath } from "./pods.ts";
import { statefulSet } from "./stateful-set.ts";

const [seconds, ...names] = process.argv.slice(2);
const withinMs = 1000 * Number(seconds);
const configDir = join(volumePath, "config");
const stopping = new AbortController();
process.on("SIGTERM", () => stopping.abort());

const outcomes = {
  unchanged: "the pod is up to date",
  replaced: "the pod was replaced",
  refused: "the upgrade was refused, and the pod keeps running",
  reverted: "the new pod could not start, so the previous one is starting again",
  failed: "the upgrade has failed",
};

await orReportError(async () => {
  const { topology, text } = requireTopology(filesIn(mountPath).topology);
  syncSecrets(mountPath, configDir, false);
  replaceFile(filesIn(configDir).topology, text);
  const sets = await Promise.all(names.map(statefulSet).map(async (set) => ({ set, ...(await set.read()) })));
  for (const { host } of sets) await prepareCertificates(topology, host);
  // Broken pods first, because the others may have to wait for them.
  sets.sort((a, b) => Number(a.pod?.isReady ?? false) - Number(b.pod?.isReady ?? false));
  for (const { set, host } of sets) {
    const log = progress((line) => print(`${host}: ${line}`));
    const options = { withinMs, pollMs: 1000, log, signal: stopping.signal };
    const outcome = await upgradePod(set, throughAgents(host, log), options);
    if ("because" in outcome)
      fail(
        `${host}: ${outcomes[outcome.kind]}: ${outcome.because}`,
        outcome.kind === "refused" ? exit.refused : exit.failed,
      );
    log(outcomes[outcome.kind]);
  }
});
// Pending requests to agents would keep the job running.
process.exit();

/** The certificate in a witness's Secret may have expired. */
async function prepareCertificates(topology: Topology, host: string): Promise<void> {
  const { secrets } = filesIn(configDir);
  await makeEtcdCertificate(secrets, topology, host);
  const [trust, [agent]] = [trustDirectoryOf(secrets), certificatesOf(topology, host)];
  if (agent && existsSync(join(trust, leafFileOf(agent.identity))) && needsRenewal(trust, agent))
    await renewByRequest(topology, secrets, agent).catch((error: Error) =>
      print(`cannot renew the certificate of ${host}: ${error.message}`),
    );
}

function throughAgents(host: string, log: (text: string) => void): UpgradedHost {
  const handover = handoverOf({ configDir, host, log }, "any-agent");
  const status = () => handover.connection.ask((client) => client.status());
  return {
    async isAlive() {
      const view = await nullWhilePending(status());
      return view !== null && hostViews(view).some(({ name, agentAlive }) => name === host && agentAlive);
    },
    takeTurn: () => takeTurn(handover, withinMs, stopping.signal),
    missing: async () => notResumedReason(await status(), host),
  };
}
