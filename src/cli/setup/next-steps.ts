/**
 * What an operator types after `holdfast init`, in the order in which no data store begins empty by mistake.
 */
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { FoundCluster } from "./survey.ts";

interface NextSteps {
  /** Data store that would begin empty, or null if there is none. */
  readonly store: string | null;
  /** The clusters on this host. */
  readonly clusters: readonly FoundCluster[];
  readonly invitations: readonly { readonly region: string; readonly command: string }[];
  /** Whether this host is running, and so can respond to the others. */
  readonly isStarted: boolean;
  /** Time of day at which the invitations expire. */
  readonly until: string;
}

export function nextSteps({ store, clusters, invitations, isStarted, until }: NextSteps): string {
  const joining = invitations.map(({ region, command }) => `  ${region}\n    ${command}\n`);
  const starting = isStarted
    ? ""
    : "\nStart this host first, since the others join through it: run the same command without --no-start.\n";
  return `${starting}${store === null ? "" : beforeJoining(store, clusters)}
Now type this as root on the other hosts, where Holdfast is installed:

${joining.join("\n")}
Each works once, until ${until}; "holdfast invite REGION" makes a new one.

Then type "holdfast kit FILE" here, and keep the file elsewhere: with an archive that outlives the hosts, it is all that a restore needs after the loss of every host.
`;
}

function beforeJoining(store: string, clusters: readonly FoundCluster[]): string {
  const begins = `\n${store} is created empty as soon as the other hosts with a database have joined.`;
  if (clusters.length === 0)
    return `${begins} To use an existing database, run "holdfast adopt ${store}" before that; to restore one from its archive, "holdfast restore ${store} --to latest --as-first".\n`;
  const adopting = clusters.map(
    ({ name, port, dataDir }) =>
      `  PostgreSQL ${name} on port ${port}\n    holdfast adopt ${store} --no-wait --data-dir ${shellWord(dataDir)}\n`,
  );
  return `${begins} To use a database that exists on this host, run this first:\n\n${adopting.join("\n")}`;
}

/**
 * The first data store that would begin empty, or null if there is none. `view`: null if no agent runs yet.
 */
export function emptyStore(names: readonly string[], view: StatusView | null): string | null {
  const isEmpty = (name: string) => {
    const store = view?.dataStores.find((one) => one.name === name);
    return (
      store === undefined || (store.phase === "none" && store.members.every(({ adoption }) => !adoption))
    );
  };
  return names.find(isEmpty) ?? null;
}
