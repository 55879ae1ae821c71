/** Formats the report of `holdfast adopt` on a cluster. */

import { hostname } from "node:os";
import type { ClusterInspection, Obstacle, RemoteInspection, Survey } from "../../adapters/adapters.ts";
import { describeSize } from "../../core/model/primitives/describe.ts";
import type { DataStore, Member } from "../../core/model/topology.ts";
import type { Paint } from "../output/paint.ts";
import { type AdoptTarget, clientAddressOf } from "./options.ts";

const row = (what: string, text: string) => `  ${what.padEnd(12)} ${text}`;

export function reportLines(
  target: AdoptTarget,
  { adoption, survey }: ClusterInspection,
  paint: Paint,
): readonly string[] {
  const { store, member } = target;
  const { former } = adoption;
  const service = former.unit || (former.kind === "debian" ? `${former.major} ${former.name}` : "");
  return [
    `PostgreSQL ${survey.version} in ${former.dataDir} becomes ${member.name}, the first primary of ${store.name}`,
    ...surveyLines(survey, store, paint, clientAddressOf(target), [
      row(
        "service",
        service === "" ? "the agent starts the cluster from now on" : `${service} is stopped and disabled`,
      ),
      row(
        "log",
        `${member.dataDir}.holdfast/postgresql.log, unless logging_collector or log_destination sends it elsewhere`,
      ),
      ...(former.socketDir === "" ? [] : [row("socket", socketLine(former, member))]),
    ]),
    "",
    paint("bold", "to know"),
    row("pause", "writes pause once, for about 2 s (5 s on a busy host), when the agents of all regions run"),
    ...survey.notes.map((text) => row("", text)),
    ...obstacleLines(survey.obstacles, "the adoption", paint),
  ];
}

/** Local jobs that use the old socket would fail silently. */
function socketLine(
  { socketDir, port }: ClusterInspection["adoption"]["former"],
  { address, dataDir }: Member,
): string {
  return `${socketDir}, port ${port} -> ${dataDir}.holdfast/socket, port ${address.port}, accessible only to the owner of the data directory: change jobs that use it, such as pg_dump by cron`;
}

/** Formats the report for a primary on another host, which the member copies first. */
export function copyReportLines(
  target: AdoptTarget,
  { address, survey, later }: RemoteInspection,
  paint: Paint,
): readonly string[] {
  const { store, member } = target;
  const where = `${address.host}:${address.port}`;
  return [
    `${member.name} copies the PostgreSQL ${survey.version} of ${where}, and takes over its writes when you run --finish`,
    ...surveyLines(survey, store, paint, clientAddressOf(target), [
      row(
        "now",
        `on ${where}: role holdfast, without a password; a replication slot for each standby, and an unprivileged role of the same name`,
      ),
      row(
        "later",
        `"holdfast adopt ${store.name} --finish" stops the old primary; from then on it refuses writes`,
      ),
    ]),
    "",
    paint("bold", "to know"),
    row("pause", "none now; 1 to 2 s when writes are handed over (4 s on a busy host)"),
    ...survey.notes.map((text) => row("", text)),
    ...later.flatMap(({ what, command }) => [
      row("", `before the handover: ${what}`),
      row("", `  ${command}`),
    ]),
    ...obstacleLines(survey.obstacles, "the copy", paint),
  ];
}

export function obstacleLines(obstacles: readonly Obstacle[], what: string, paint: Paint): readonly string[] {
  if (obstacles.length === 0)
    return ["", paint("green", `nothing prevents ${what}: to begin, run the same command without --dry-run`)];
  return [
    "",
    paint("red", `to resolve first, on ${hostname()}`),
    ...obstacles.flatMap(({ what, command }) => [`  ${what}`, `    ${command}`]),
  ];
}

/** `changes` are the lines about the old cluster. */
function surveyLines(
  survey: Survey,
  store: Pick<DataStore, "settings">,
  paint: Paint,
  clientAddress: string,
  changes: readonly string[],
): readonly string[] {
  const { rules, databases, roles, tablespaces } = survey;
  const settings = survey.settings.map((one) => {
    const declared = String(store.settings?.[one.name] ?? one.value);
    if (one.because !== "" || declared === one.value) return one;
    return { ...one, because: `${one.value} becomes ${declared}, unless you remove it from spec.settings` };
  });
  const kept = settings.filter(({ because }) => because === "");
  const replaced = settings.filter(({ because }) => because !== "");
  const listOrNone = (of: readonly string[]) => (of.length === 0 ? "none" : of.join(", "));
  return [
    "",
    paint("bold", "found"),
    ...databases.map((one) => {
      const policies = one.policies === 0 ? "" : `, row-level security (${one.policies})`;
      const extensions = one.extensions.length === 0 ? "" : `, ${one.extensions.join(", ")}`;
      return row(
        "database",
        `${one.name}: ${describeSize(one.bytes)}, ${one.locale}${extensions}${policies}`,
      );
    }),
    row("roles", listOrNone(roles)),
    ...tablespaces.map((one) => row("tablespace", `${one.name}: ${one.location}`)),
    "",
    paint("bold", "stays"),
    row("data", "everything: databases, roles, passwords, grants, extensions"),
    ...kept.map(({ name, value }) => row("setting", `${name} = ${value}`)),
    ...rules.flatMap(({ was, becomes, because }) =>
      because === "" && becomes !== null ? [row("access", was)] : [],
    ),
    "",
    paint("bold", "changes"),
    row("clients", `connect to ${clientAddress}, with the same databases, roles and passwords`),
    ...changes,
    row("new", "roles holdfast and replicator; schema holdfast in database postgres"),
    ...replaced.map(({ name, because }) => row("setting", `${name}: ${because}`)),
    ...rules.flatMap(({ was, becomes, because }) =>
      because === "" ? [] : [row("access", `${was} -> ${becomes ?? "left out"}: ${because}`)],
    ),
  ];
}
