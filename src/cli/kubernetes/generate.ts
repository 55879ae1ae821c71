/** The steps of `holdfast kubernetes`. It writes nothing before all is checked, and never replaces a topology or a secret. */

import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { hasManagedEtcd, localEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { type StarterRegion, starterText } from "../../core/config/starter.ts";
import { hostNamed } from "../../core/model/hosts.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import type { Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { packageDirectory } from "../../host/program-file.ts";
import { hasPasswordsKey } from "../../host/witness-secrets.ts";
import { exit, reportError } from "../exit.ts";
import { createSecrets } from "../setup/first-secrets.ts";
import { defaultConfigDir, filesIn } from "../setup/host.ts";
import { readKit, unpackKit } from "../setup/kit.ts";
import { printStep } from "../setup/print-step.ts";
import { incompatibleRegionsReason } from "../setup/questions.ts";
import { requireValid } from "../topology/topology-file.ts";
import { podsIn, volumePath } from "./pods.ts";
import { secretValues, updateValues } from "./values.ts";

export interface GenerateOptions {
  readonly name?: string;
  readonly region?: readonly StarterRegion[];
  readonly witness?: readonly StarterRegion[];
  readonly only?: readonly string[];
  readonly image?: string;
  /** File with the recovery kit of a lost installation. */
  readonly kit?: string;
}

export async function generate(directory: string, options: GenerateOptions): Promise<void> {
  const files = filesIn(directory);
  const existing = readTextIfAny(files.topology);
  const regions = [...(options.region ?? []), ...(options.witness ?? [])];
  const starter = starterText({
    name: options.name ?? "app",
    mode: "auto",
    regions,
    servicePort: null,
    etcd: [],
    stateDir: volumePath,
  });
  const kit = options.kit === undefined ? null : readKit(options.kit, regions);
  const wanted = kit?.topology ?? starter;
  const text = existing ?? wanted;
  if (kit && (text !== wanted || existsSync(files.token)))
    return reportError(
      `${directory} already has a topology or secrets: use --kit with a new directory`,
      exit.refused,
    );
  if (text !== wanted && (regions.length > 0 || options.name !== undefined))
    return reportError(
      `${files.topology} exists: edit it, and run this command without --name, --region and --witness`,
      exit.refused,
    );
  if (existing === null && !kit && (regions.length < 3 || (options.region?.length ?? 0) < 2))
    return reportError(
      `there is no ${files.topology}: to create it, pass --region NAME=ADDRESS twice, and a third with --region or --witness`,
      exit.usage,
    );
  const incompatibility = incompatibleRegionsReason(regions);
  if (incompatibility !== null) return reportError(incompatibility, exit.usage);
  requireValid(text, files.topology);
  // Relative paths as the pods resolve them.
  const topology = requireValid(text, filesIn(defaultConfigDir).topology);
  const unknownRegion = regions.find(({ name }) => !hostNamed(topology, name));
  if (unknownRegion) return reportError(`the kit has no host or region "${unknownRegion.name}"`, exit.usage);

  const names = topology.regions.map(({ name }) => name);
  const unknown = options.only?.find((name) => !names.includes(name));
  if (unknown !== undefined)
    return reportError(`--only takes ${names.join(", ")}, not "${unknown}"`, exit.usage);
  const valuesFile = (region: string) => join(directory, `${region}.values.yaml`);
  const secretsFile = (region: string) => join(directory, `${region}.secrets.yaml`);
  const isNew = !existsSync(files.token);
  if (isNew && !kit && (options.only || names.some((name) => existsSync(valuesFile(name)))))
    return reportError(
      `${files.token} is missing, and running hosts would refuse new secrets: copy the files in /etc/holdfast/secrets/ from a host or pod with a database to ${files.secrets}`,
      exit.refused,
    );
  const runsEtcd = isNew
    ? (!kit || "etcd-ca.key" in kit.secrets) &&
      votersOf(topology).some((name) => localEtcdMember(topology, name))
    : hasManagedEtcd(files.secrets);
  const releases = (options.only ?? names)
    .map((region) => ({ region, pods: podsIn(topology, region, runsEtcd) }))
    .filter(({ pods }) => pods.length > 0);
  const problems = [
    ...storeProblems(topology, runsEtcd),
    ...releases.flatMap(({ pods }) => pods.flatMap((pod) => pod.problems)),
  ];
  const lineOf = (value: string) =>
    Math.max(1, text.split("\n").findIndex((line) => line.includes(value)) + 1);
  if (problems.length > 0)
    return reportError(
      problems.map((one) => `${files.topology}:${lineOf(one.value)}: ${one.text}`).join("\n"),
      exit.invalid,
    );
  const edgeOnly = releases.flatMap(({ pods }) => pods).find(({ values }) => !values.ports.agent);
  if (edgeOnly && !isNew && !hasPasswordsKey(files.secrets))
    process.stderr.write(
      `warning: the edge of ${edgeOnly.name} gets the CA's key, to renew its certificate. To avoid that, run "holdfast security secrets restrict" on a database host, and copy its secrets to ${files.secrets} again\n`,
    );
  const updated = [];
  for (const release of releases) {
    const file = valuesFile(release.region);
    const values = updateValues(readTextIfAny(file), { ...release, topology: text, image: options.image });
    if (values.kind === "invalid")
      return reportError(`cannot write ${file}: ${values.because}`, exit.invalid);
    updated.push({ ...release, values: values.text });
  }

  mkdirSync(directory, { recursive: true });
  const ignoreFile = join(directory, ".gitignore");
  if (!existsSync(ignoreFile)) replaceFile(ignoreFile, "/secrets/\n/*.secrets.yaml\n", 0o644);
  if (existing === null) replaceFile(files.topology, text, 0o644);
  printStep(existing === null ? "written" : "kept", files.topology);
  if (kit) unpackKit({ secrets: kit.secrets, files: {} }, files.secrets, null);
  else if (isNew) await createSecrets(files.secrets, topology, runsEtcd);
  printStep(isNew ? "created" : "kept", `the secrets in ${files.secrets}`);
  for (const { region, pods, values } of updated) {
    replaceFile(valuesFile(region), values, 0o644);
    replaceFile(secretsFile(region), await secretValues(topology, pods, files.secrets));
    printStep("written", `${valuesFile(region)}, ${secretsFile(region)}`);
  }
  const chart = shellWord(join(packageDirectory, "charts", "holdfast"));
  const commands = updated.map(
    ({ region }) =>
      `  helm upgrade --install holdfast ${chart} --kube-context ${region} -n ${topology.name} --create-namespace --timeout 15m -f ${shellWord(valuesFile(region))} -f ${shellWord(secretsFile(region))}\n`,
  );
  for (const { name, values } of releases.flatMap(({ pods }) => pods))
    if (values.ports.agent && values.ports.edge && values.edgeDirectory === undefined)
      process.stderr.write(
        `warning: the edge of ${name} can read the agent's secrets, because it needs files that are stored beside those secrets: mount the edge's files with extraVolumes\n`,
      );
  for (const [path, content] of Object.entries(kit?.files ?? {}))
    if (content.trim() !== "{}")
      process.stderr.write(`note: the kit also has ${path}: provide it through the chart's values\n`);
  const instruction = kit
    ? 'Install ONE region with a database, and run "holdfast restore --to latest --as-first" in its pod. Only then install the others, or the database starts empty'
    : "Install or upgrade each region, with the context of its cluster";
  process.stdout.write(`\n${instruction}:\n\n${commands.join("")}`);
}

function storeProblems({ store }: Topology, runsEtcd: boolean) {
  if (store.kind !== "etcd")
    return [{ value: "store:", text: "pods cannot share an embedded control store: use etcd" }];
  return store.endpoints
    .filter((url) => runsEtcd && !url.startsWith("https:"))
    .map((value) => ({ value, text: `etcd in pods uses TLS: write ${value} with https` }));
}
