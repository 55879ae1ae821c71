/** An agent's figures in the Prometheus text format. */

import type { AgentState } from "../../core/machine/state.ts";
import type { ArchiveView } from "../../core/model/archive.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import { severityNames } from "../../core/model/diagnostic-json.ts";
import { labelText, metricHead, metricLine } from "../../core/model/primitives/metrics-text.ts";
import type { OutcomesView } from "../../core/model/review/outcomes.ts";
import { grades, type ReadinessView } from "../../core/model/review/readiness.ts";
import { type MemberView, memberAndWalCopyViews, type SyntheticCheckView } from "../../core/model/status.ts";
import type { InstantMs } from "../../core/model/time.ts";
import { version } from "../../core/model/version.ts";
import type { Certificates } from "../parts.ts";
import { viewStatus } from "../status/view.ts";

export interface AgentCounters {
  readonly transitions: number;
  readonly commands: number;
  /** Notifiers that messages do not reach. */
  readonly unsent?: number;
  readonly droppedLogs?: number;
  readonly journeys?: readonly SyntheticCheckView[];
  readonly firing?: readonly Diagnostic[];
  readonly outcomes?: OutcomesView;
  readonly archives?: readonly ArchiveView[];
  /** null: not judged yet. */
  readonly readiness?: ReadinessView | null;
}

interface Family {
  readonly name: string;
  readonly help: string;
  readonly type: "gauge" | "counter";
  readonly rows: readonly (readonly [labels: Readonly<Record<string, string>>, value: number])[];
}

export function agentMetrics(
  state: AgentState,
  now: InstantMs,
  counted: AgentCounters,
  trust?: Pick<Certificates, "views" | "revocationLists">,
): string {
  const view = viewStatus(state, now);
  const stores = view.dataStores;
  const lists = (trust?.revocationLists() ?? []).filter(({ region }) => region === undefined);
  const memory = process.memoryUsage();
  const { readiness = null } = counted;
  const forecasts = readiness?.forecasts ?? [];
  const memberRows = (figureOf: (member: MemberView) => number | null): Family["rows"] =>
    stores.flatMap((store) =>
      memberAndWalCopyViews(store).flatMap((member) => {
        const value = figureOf(member);
        return value === null ? [] : [[{ data_store: store.name, member: member.name }, value] as const];
      }),
    );
  const subjects = counted.outcomes?.subjects ?? [];
  const families: Family[] = [
    {
      name: "holdfast_alert",
      help: "1 for each problem that this agent would send an alert for.",
      type: "gauge",
      rows: (counted.firing ?? []).map(({ code, subject, severity }) => [
        { code, subject, urgency: severityNames[severity].urgency },
        1,
      ]),
    },
    {
      name: "holdfast_error_budget_left_ratio",
      help: "Share of the service's 30-day error budget that is left; negative if overspent.",
      type: "gauge",
      rows: subjects.flatMap(({ name, budgetLeft }) =>
        budgetLeft === null ? [] : [[{ service: name }, budgetLeft] as const],
      ),
    },
    {
      name: "holdfast_error_budget_burn_rate",
      help: "Burn rate in the long window; present only while it calls for an alert.",
      type: "gauge",
      rows: subjects.flatMap(({ name, burns }) =>
        burns.map(({ objective, window, rate }) => [{ service: name, objective, window }, rate] as const),
      ),
    },
    {
      name: "holdfast_agent_transitions_total",
      help: "Events processed by the state machine.",
      type: "counter",
      rows: [[{}, counted.transitions]],
    },
    {
      name: "holdfast_agent_commands_total",
      help: "Commands issued by the state machine.",
      type: "counter",
      rows: [[{}, counted.commands]],
    },
    {
      name: "holdfast_certificate_not_after_seconds",
      help: "Expiry of a process's certificate, as Unix time. It is renewed ten days earlier.",
      type: "gauge",
      rows: (trust?.views() ?? []).map(({ process, endsAt }) => [{ process }, endsAt / 1000]),
    },
    {
      name: "holdfast_revocation_list_not_after_seconds",
      help: "Expiry of a CA's certificate revocation list, as Unix time. After that no new connection is accepted.",
      type: "gauge",
      rows: lists.map(({ authority, endsAt }) => [{ authority }, endsAt / 1000]),
    },
    {
      name: "holdfast_revocation_list_late",
      help: "1 when the next certificate revocation list is overdue.",
      type: "gauge",
      rows: lists.map(({ authority, lateMs }) => [{ authority }, lateMs === undefined ? 0 : 1]),
    },
    {
      name: "holdfast_store_seen_seconds",
      help: "Time since the control store last responded.",
      type: "gauge",
      rows: view.storeSeenMsAgo === null ? [] : [[{}, view.storeSeenMsAgo / 1000]],
    },
    {
      name: "holdfast_epoch",
      help: "Epoch of the data store's lease.",
      type: "gauge",
      rows: stores.map((store) => [{ data_store: store.name }, store.epoch]),
    },
    {
      name: "holdfast_service_level",
      help: "Degradation level of the service in the routing table; 0: everything is on.",
      type: "gauge",
      rows: view.services.map((service) => [{ service: service.name }, service.level]),
    },
    {
      name: "holdfast_service_down_regions",
      help: "Number of regions in which at least one agent sees the service down.",
      type: "gauge",
      rows: view.services.map((service) => [{ service: service.name }, service.down?.length ?? 0]),
    },
    {
      name: "holdfast_drained_ratio",
      help: "Share of a region's requests that an operator has drained; without a service label: of all services.",
      type: "gauge",
      rows: view.regions.flatMap(({ name, drains = [] }) =>
        drains
          .filter(({ isOfHost }) => !isOfHost)
          .map(({ service, percent }) => [{ region: name, service: service ?? "" }, percent / 100] as const),
      ),
    },
    {
      name: "holdfast_has_primary",
      help: "1 when the data store has a primary with a committed lease.",
      type: "gauge",
      rows: stores.map((store) => [{ data_store: store.name }, store.primary ? 1 : 0]),
    },
    {
      name: "holdfast_planned_pause",
      help: "1 while a major upgrade holds clients, within its time limit.",
      type: "gauge",
      rows: stores.map((store) => [{ data_store: store.name }, store.isPausePlanned ? 1 : 0]),
    },
    {
      name: "holdfast_can_take_over",
      help: "1 when another region takes over by itself if the primary's region fails now.",
      type: "gauge",
      rows: stores.map((store) => [{ data_store: store.name }, store.takeover?.needs === "nothing" ? 1 : 0]),
    },
    {
      name: "holdfast_frozen",
      help: "1 when this agent holds writes.",
      type: "gauge",
      rows: stores.map((store) => [{ data_store: store.name }, store.frozen ? 1 : 0]),
    },
    {
      name: "holdfast_commit_wait_seconds",
      help: "How long the commits of the primary have waited; 0 while they complete within 2 s.",
      type: "gauge",
      rows: stores.map((store) => [{ data_store: store.name }, (store.commitWait?.ms ?? 0) / 1000]),
    },
    {
      name: "holdfast_durable_acknowledgements",
      help: "Standbys that a commit waits for.",
      type: "gauge",
      rows: stores.map((store) => [{ data_store: store.name }, store.durable.acknowledgements]),
    },
    {
      name: "holdfast_member_lag_bytes",
      help: "Bytes of WAL behind the most advanced member.",
      type: "gauge",
      rows: memberRows((member) => member.lagBytes),
    },
    {
      name: "holdfast_member_replay_lag_bytes",
      help: "Bytes that a standby has received and not replayed.",
      type: "gauge",
      rows: memberRows((member) => (member.role === "standby" ? (member.replayLagBytes ?? 0) : null)),
    },
    {
      name: "holdfast_member_replay_lag_seconds",
      help: "How long the replay of a standby is behind what it has received, else 0.",
      type: "gauge",
      rows: memberRows((member) => (member.role === "standby" ? (member.replayLagMs ?? 0) / 1000 : null)),
    },
    {
      name: "holdfast_member_time_to_serve_seconds",
      help: "How long a member must replay before it can be promoted, or 0 if under a second.",
      type: "gauge",
      rows: memberRows((member) => (member.role === "primary" ? null : (member.timeToServeMs ?? 0) / 1000)),
    },
    {
      name: "holdfast_shared_behind_seconds",
      help: "Active-active replication: age of the newest write of another region (from) that has not arrived here yet.",
      type: "gauge",
      rows: stores.flatMap(({ name, partOf = "", members }) =>
        members.flatMap(({ region, shared }) =>
          Object.entries(shared?.behindMs ?? {}).map(
            ([from, ms]) => [{ data_store: name, shared: partOf, region, from }, ms / 1000] as const,
          ),
        ),
      ),
    },
    {
      name: "holdfast_shared_lost_versions",
      help: "Row versions that lost a replication conflict and are stored in this region.",
      type: "gauge",
      rows: stores.flatMap(({ name, partOf = "", members }) =>
        members.flatMap(({ region, shared }) =>
          Object.entries(shared?.lost ?? {}).map(
            ([table, count]) => [{ data_store: name, shared: partOf, region, table }, count] as const,
          ),
        ),
      ),
    },
    {
      name: "holdfast_member_replay_held",
      help: "1 when a reader, a setting or a pause holds up the replay of a standby.",
      type: "gauge",
      rows: memberRows((member) =>
        member.role === "standby" ? Number(member.replayHeldBy !== undefined) : null,
      ),
    },
    {
      name: "holdfast_member_disk_free_ratio",
      help: "Share of the member's disk that it may still use.",
      type: "gauge",
      rows: memberRows((member) => (member.freePercent === null ? null : member.freePercent / 100)),
    },
    {
      name: "holdfast_member_storage_sync_seconds",
      help: "Average time of a sync on the member's WAL volume.",
      type: "gauge",
      rows: memberRows(({ syncMs }) => (syncMs === undefined ? null : syncMs / 1000)),
    },
    {
      name: "holdfast_member_connections_ratio",
      help: "Share of client connection slots in use.",
      type: "gauge",
      rows: memberRows(({ connectionsTaken, connectionsMax }) =>
        connectionsTaken === undefined || !connectionsMax ? null : connectionsTaken / connectionsMax,
      ),
    },
    {
      name: "holdfast_member_damaged",
      help: "1 when pages of the member have failed their checksum, until it is reseeded.",
      type: "gauge",
      rows: memberRows((member) => (member.damaged ? 1 : 0)),
    },
    {
      name: "holdfast_journey_ok",
      help: "1 when the last scheduled run of the synthetic check through this region's edge has passed.",
      type: "gauge",
      rows: (counted.journeys ?? []).map(({ service, name, failed }) => [
        { service, journey: name },
        failed === 0 ? 1 : 0,
      ]),
    },
    {
      name: "holdfast_journey_seconds",
      help: "Duration of the last scheduled run of the synthetic check.",
      type: "gauge",
      rows: (counted.journeys ?? []).map(({ service, name, tookMs }) => [
        { service, journey: name },
        tookMs / 1000,
      ]),
    },
    {
      name: "holdfast_archive_behind_seconds",
      help: "How far an archive destination lags behind the newest writes.",
      type: "gauge",
      rows: (counted.archives ?? []).flatMap(({ dataStore, place, behindMs }) =>
        behindMs === null ? [] : [[{ data_store: dataStore, place }, behindMs / 1000] as const],
      ),
    },
    {
      name: "holdfast_archive_restore_seconds",
      help: "Estimated duration of a full restore.",
      type: "gauge",
      rows: (counted.archives ?? []).flatMap(({ dataStore, place, restoreMs }) =>
        restoreMs === null ? [] : [[{ data_store: dataStore, place }, restoreMs / 1000] as const],
      ),
    },
    {
      name: "holdfast_archive_proven_seconds",
      help: "Time of the last successful trial restore, as Unix time.",
      type: "gauge",
      rows: (counted.archives ?? []).flatMap(({ dataStore, place, proof }) =>
        proof?.problem === "" ? [[{ data_store: dataStore, place }, proof.at / 1000] as const] : [],
      ),
    },
    {
      name: "holdfast_readiness",
      help: "The lowest readiness grade: 3 proven, 2 not proven lately, 1 something is missing, 0 the next failure causes an outage.",
      type: "gauge",
      rows: readiness ? [[{}, grades.length - 1 - grades.indexOf(readiness.grade)]] : [],
    },
    {
      name: "holdfast_forecast_pause_seconds",
      help: "How long writes would pause if this failure happened now.",
      type: "gauge",
      rows: forecasts.flatMap(({ key, pauseMs }) =>
        pauseMs === null ? [] : [[{ failure: key }, pauseMs / 1000] as const],
      ),
    },
    {
      name: "holdfast_forecast_load_ratio",
      help: "Load on the other regions after this failure, as a share of the highest load that they have served.",
      type: "gauge",
      rows: forecasts.flatMap(({ key, load }) => (load === null ? [] : [[{ failure: key }, load] as const])),
    },
    {
      name: "holdfast_notifiers_unreachable",
      help: "Notification receivers that this agent cannot reach.",
      type: "gauge",
      rows: [[{}, counted.unsent ?? 0]],
    },
    {
      name: "holdfast_logs_dropped_total",
      help: "Log records of this agent, its fencers and PostgreSQL that did not reach a collector.",
      type: "counter",
      rows: state.topology.logs ? [[{}, counted.droppedLogs ?? 0]] : [],
    },
    {
      name: "holdfast_build_info",
      help: "Always 1: the version is in its label.",
      type: "gauge",
      rows: [[{ version }, 1]],
    },
    {
      name: "holdfast_region_agent_alive",
      help: "1 when the region's agent is sending heartbeats.",
      type: "gauge",
      rows: view.regions
        .filter(({ hasAgent }) => hasAgent !== false)
        .map((region) => [{ region: region.name }, region.agentAlive ? 1 : 0]),
    },
    {
      name: "holdfast_host_agent_alive",
      help: "1 when the agent of a host is sending heartbeats, in regions that list hosts.",
      type: "gauge",
      rows: view.regions
        .flatMap(({ hosts = [] }) => hosts)
        .map(({ name, region, zone, agentAlive }) => [{ region, zone, host: name }, agentAlive ? 1 : 0]),
    },
    {
      name: "holdfast_table_generation",
      help: "Generation of the newest routing table.",
      type: "gauge",
      rows: view.routing ? [[{}, view.routing.generation]] : [],
    },
    {
      name: "holdfast_table_applied_generation",
      help: "Generation of the routing table that this region's data planes use.",
      type: "gauge",
      rows: [[{}, state.routing.applied]],
    },
    {
      name: "process_resident_memory_bytes",
      help: "Resident memory.",
      type: "gauge",
      rows: [[{}, memory.rss]],
    },
    {
      name: "process_cpu_seconds_total",
      help: "User and system CPU time.",
      type: "counter",
      rows: [[{}, (process.cpuUsage().user + process.cpuUsage().system) / 1e6]],
    },
  ];
  return families.map(render).join("");
}

function render({ name, help, type, rows }: Family): string {
  const lines = rows.map(([labels, value]) => metricLine(name, labelText(labels), value));
  return `${[...metricHead(name, type, help), ...lines].join("\n")}\n`;
}
