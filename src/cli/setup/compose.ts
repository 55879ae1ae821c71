/** Turns the options and answers of `holdfast init` into the first topology. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { generateKeyFile } from "../../adapters/adapters.ts";
import { parseDuration } from "../../core/config/decoding/units.ts";
import { defaultReadOnlyMaxAge, type Layout, starterHosts, starterText } from "../../core/config/starter.ts";
import { hostNamed } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { hasNonVotingRegion } from "../../core/model/voters.ts";
import { usableMemoryBytes } from "../../host/memory.ts";
import { exit, fail } from "../exit.ts";
import { filesIn, type HostDirectories } from "./host.ts";
import { type Choices, interview } from "./interview.ts";
import { withCopiedSecrets } from "./offers.ts";
import { canAsk, incompatibleRegionsReason } from "./questions.ts";
import { findClusters } from "./survey.ts";

export interface Composed {
  readonly text: string;
  /** File name -> content, for the secrets directory. */
  readonly secrets: Readonly<Record<string, string>>;
  readonly wasAsked: boolean;
}

const archiveKeyName = "archive.key";

export async function compose(given: Choices & HostDirectories): Promise<Composed> {
  const wasAsked = (regionsOf(given).length === 0 || given.name === undefined) && canAsk();
  const choices = wasAsked ? await interview(given) : given;
  if (choices === null) fail("\nNothing was changed.", exit.interrupted);
  const problem = whyImpossible(choices);
  if (problem !== null) fail(problem, exit.usage);
  const { layout, rpo, balance, sessionContinuity } = choices;
  const maxAge = choices.readOnlyFallback ?? (layout === "two-regions" ? defaultReadOnlyMaxAge : "none");
  const { secrets, ...offers } = withCopiedSecrets(
    choices.archive,
    choices.pager,
    filesIn(given.configDir).secrets,
  );
  const archiveKeyFile = join(filesIn(given.configDir).secrets, archiveKeyName);
  // A key that is there may be the only one that opens an existing archive.
  if (choices.archive && !existsSync(archiveKeyFile)) secrets[archiveKeyName] = await generateKeyFile();
  const text = starterText({
    archiveKeyFile,
    name: choices.name ?? "app",
    mode: choices.mode ?? "auto",
    postgres: choices.postgres,
    layout,
    regions: regionsOf(choices),
    rpo,
    servicePort: choices.service ?? null,
    balance,
    readOnlyMaxAge: maxAge === "none" ? undefined : maxAge,
    sessionContinuity,
    // A database that is about to be adopted keeps its own max_connections.
    ...(findClusters().every(({ isEmpty }) => isEmpty) && { memoryBytes: usableMemoryBytes() }),
    ...offers,
    etcd: choices.etcd ?? [],
    stateDir: given.stateDir,
  });
  return { text, secrets, wasAsked };
}

const regionsOf = ({ region = [], witness = [] }: Choices) => [...region, ...witness];

/** Returns why the choices do not make up their layout, or null if they do. */
export function whyImpossible(choices: Choices): string | null {
  const { layout = "synchronous", region: serving = [], rpo, balance, service } = choices;
  const regions = regionsOf(choices);
  const homeHosts = serving[0] ? starterHosts(serving[0]).length : 0;
  if (layout === "two-regions") {
    if (serving.length !== 2 || regions.length !== 2 || homeHosts < 3)
      return "the layout two-regions takes two regions and no witness. The first needs three hosts, which hold the votes: --region NAME=ADDRESS,ADDRESS,ADDRESS --region NAME=ADDRESS";
  } else if (regions.length < 3 || serving.length < 2)
    return `${regions.length === 0 ? "name the regions" : "there are too few regions"}: --region NAME=ADDRESS for at least two, and a third with --region or --witness, so that two can agree when one is lost. Without a third site, use --layout two-regions`;
  const { archive, readOnlyFallback, sessionContinuity } = choices;
  if (choices.postgres === false && (rpo || balance || archive || readOnlyFallback || sessionContinuity))
    return "--rpo, --balance, --archive, --read-only-fallback and --session-continuity need PostgreSQL: remove them, or --no-postgres";
  if (layout === "zones" && homeHosts < 2)
    return "the layout zones needs a host in each of two or better three zones of the first region: --region NAME=ADDRESS,ADDRESS,ADDRESS";
  if (layout === "synchronous" && rpo !== undefined)
    return "--rpo needs --layout zones or two-regions: the layout synchronous loses no acknowledged write";
  if (balance !== undefined && !service) return "--balance needs --service PORT";
  return incompatibleRegionsReason(regions);
}

export function layoutOf(topology: Topology): Layout {
  if (hasNonVotingRegion(topology)) return "two-regions";
  return topology.dataStores.some(({ survive }) => survive) ? "zones" : "synchronous";
}

/** Describes how the options differ from this host's topology, or returns null if they agree. */
export function optionsMismatch(topology: Topology, given: Choices): string | null {
  const { name, regions } = topology;
  if (given.name !== undefined && given.name !== name) return `describes ${name}, not ${given.name}`;
  // Only a data store tells these two layouts apart.
  const layout = given.postgres === false && given.layout === "zones" ? "synchronous" : given.layout;
  if (layout !== undefined && layout !== layoutOf(topology))
    return `has the layout ${layoutOf(topology)}, not ${given.layout}`;
  for (const host of regionsOf(given).flatMap(starterHosts)) {
    const known = hostNamed(topology, host.name) ?? regions.find((one) => one.name === host.name);
    if (known === undefined) return `has no ${host.name === host.region ? "region" : "host"} ${host.name}`;
    if (known.agent?.host !== host.address)
      return `has ${known.agent?.host ?? "no agent"} for ${host.name}, not ${host.address}`;
  }
  return null;
}

/** The options that have no effect, because the topology exists already and says otherwise. */
export function ignoredOptions(topology: Topology, given: Choices): readonly string[] {
  const { dataStores, services, notifiers = [] } = topology;
  const [store] = dataStores;
  const { mode, rpo, service, balance, readOnlyFallback, sessionContinuity, archive, pager } = given;
  // The topology names copies of the secret files.
  const includes = (actual: object, fields: object) =>
    Object.entries(fields).every(
      ([key, value]) => key.endsWith("File") || Reflect.get(actual, key) === value,
    );
  const isFollowed = {
    "--mode": !mode || mode === topology.mode,
    "--no-postgres": given.postgres !== false || store === undefined,
    "--rpo": !rpo || parseDuration(rpo) === store?.rpoMs,
    "--service":
      !service ||
      services.some(({ endpoints }) =>
        endpoints.some(({ url }) => URL.canParse(url) && Number(new URL(url).port || 80) === service),
      ),
    "--balance": !balance || services.some(({ traffic }) => traffic?.balance?.regions === balance),
    "--read-only-fallback":
      !readOnlyFallback || parseDuration(readOnlyFallback) === (store?.readOnlyFallback?.maxAgeMs ?? null),
    "--session-continuity": !sessionContinuity || store?.sessionContinuity !== false,
    "--archive":
      !archive ||
      store?.archive?.places.some(({ to }) => includes(to, archive.kind === "s3" ? archive.fields : archive)),
    "--pager": !pager || notifiers.some(({ to }) => includes(to, { kind: pager.kind, ...pager.fields })),
  };
  return Object.entries(isFollowed).flatMap(([option, agrees]) => (agrees ? [] : option));
}
