/** Declares what test files need of the machine. Each entry is the start of a path below test/. Other files are light jobs. */

/** They assert times on a real clock, run a Kubernetes node, or boot systemd. */
const wholeMachine = [
  "integration/fencer/fencer.",
  "integration/fencer/postgres.",
  "full/examples/shop.",
  "full/lab/aged.",
  "full/kubernetes/kubelet.",
  "full/lifecycle/lifecycle.",
];

/** They start the agents of several regions. On two cores one of them runs at a time, beside one light job. */
const deployment = [
  "lab/failover.",
  "integration/cli/join.",
  "integration/console/console.",
  "integration/console/operators.",
  "integration/lab/",
  "full/adapters/postgres/major-upgrade.",
  "full/cli/cloned-standby.",
  "full/cli/azure-recovery.",
  "full/cli/container.",
  "full/cli/container-recovery.",
  "full/cli/demo-folder.",
  "full/cli/first-kit.",
  "full/cli/host-lifecycle.",
  "full/cli/live-drill.",
  "full/cli/major-upgrade.",
  "full/cli/nat.",
  "full/cli/old-installation.",
  "full/cli/recovery-kit.",
  "full/cli/role-secrets.",
  "full/cli/store.",
  "full/cli/supervision.",
  "full/console/plans.",
  "full/console/practice.",
  "full/examples/cart.",
  "full/examples/valkey.",
  "full/examples/valkey-zones.",
  "full/examples/whole-application/",
  "full/external/",
  "full/lab/",
  "full/power/",
];

/** They download packages, so they use the machine's network. */
const registry = [
  "full/sdk/package",
  "full/cli/debian-package.",
  "full/cli/old-installation.",
  "full/kubernetes/kubelet.",
  "full/lifecycle/lifecycle.",
];

/** They compute without ever waiting, or must meet a time limit of the product while they compute. */
const wholeCore = [
  "integration/edge/sql/moving.test.ts",
  "sim/",
  "integration/sim/",
  "full/sim/",
  ...registry,
];

export const declaredNeeds = { wholeMachine, deployment, registry, wholeCore };

export function needs(file: string, need: keyof typeof declaredNeeds): boolean {
  return declaredNeeds[need].some((start) => file.startsWith(`test/${start}`));
}

/**
 * A file of the fast tier shares a process with the others whose longest match is the same directory, because loading the product takes
 * longer than most tests. The processes start in this order: the long ones first, so that none is left to run alone at the end.
 */
export const sharedProcesses = [
  "core/",
  "adapters/postgres/",
  "sim/",
  "cli/",
  "",
  "agent/",
  "edge/",
  "features/",
  "edge/requests/",
  "lab/",
  "edge/clients/",
  "adapters/",
  "edge/table/",
  "edge/sql/",
].map((directory) => `test/${directory}`);

/** Whether the file's programs should be the bundles that users run. */
export const needsBuild = (file: string) =>
  ["integration/", "full/", ...deployment].some((start) => file.startsWith(`test/${start}`));
