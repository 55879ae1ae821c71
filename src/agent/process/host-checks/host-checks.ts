/** What an agent checks on its own host: its requirements, its suppliers, the expiry of CAs and credentials, its last kit, and the size of its etcd member. */
import { listInstallations } from "../../../adapters/adapters.ts";
import type { HostProblem, Requirement, Supplier } from "../../../core/model/host-requirements.ts";
import type { CheckHost } from "../../../features/host-checks/controller.ts";
import { membersIn } from "../../units.ts";
import { hasManagedEtcd, possibleEtcdMember } from "../local-etcd-member.ts";
import type { AgentSetup } from "../setup.ts";
import { checkEtcdSize } from "./etcd-size.ts";
import { checkExpiry } from "./expiry.ts";
import { checkKit } from "./kit-note.ts";
import { findUnmetRequirements } from "./requirements.ts";
import { checkSasExpiry } from "./sas-expiry.ts";
import { checkSetup } from "./setup.ts";
import { findSuppliers } from "./suppliers.ts";

/** Certificates, suppliers and etcd's size change slowly. */
const slowChecksEveryMs = 60_000;

export function createHostCheck(setup: AgentSetup, commandsFile: string): CheckHost {
  const { topology, region: host, secretsDir, stateDir, pgBin, trust } = setup;
  const runsEtcd = hasManagedEtcd(secretsDir) && possibleEtcdMember(topology, host) !== null;
  let slow = { nextAt: 0, problems: [] as readonly HostProblem[], suppliers: [] as readonly Supplier[] };
  return async (data) => {
    if (slow.nextAt <= performance.now()) {
      const expiry = await checkExpiry(host, secretsDir, trust.live.credentials?.texts, Date.now());
      const size = runsEtcd ? await checkEtcdSize(host, secretsDir, stateDir) : [];
      const changed = await checkSetup(setup, runsEtcd);
      const suppliers = await findSuppliers(topology, host);
      slow = {
        nextAt: performance.now() + slowChecksEveryMs,
        problems: [...changed, ...expiry, ...size],
        suppliers,
      };
    }
    const unmet = await findUnmetRequirements(
      topology,
      data,
      { name: host, commandsFile, runsEtcd, pgBin },
      hasNoOtherAlert,
    );
    const problems = unmet.map(
      ({ requirement: { kind, name }, text, advice }): HostProblem => ({
        code: "host-lacks",
        subject: `${host}/${kind}/${name}`,
        severity: kind === "tool" ? "notice" : "warning",
        text,
        advice,
      }),
    );
    const installations = membersIn(topology, host).length > 0 ? await listInstallations(pgBin) : [];
    const kit = checkKit(topology, secretsDir);
    return {
      host,
      ...(kit && { kit }),
      majors: [...new Set(installations.map(({ major }) => major))],
      problems: [...problems, ...checkSasExpiry(host, topology, Date.now()), ...slow.problems],
      suppliers: slow.suppliers,
    };
  };
}

/** Members report their commands and the topology's extensions, and an archive reports its directory, which may be a mount that hangs. */
function hasNoOtherAlert(requirement: Requirement): boolean {
  if (requirement.kind === "extension") return !requirement.isDeclared;
  return ["postgres", "incremental", "file", "tool"].includes(requirement.kind);
}
