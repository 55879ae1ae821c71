/** Diagnostics for regions, the links between them, the control store and the delivery of notifications. */

import { hostIn } from "../../model/address.ts";
import { type Diagnostic, diagnostic } from "../../model/diagnostic.ts";
import { hostOf } from "../../model/hosts.ts";
import type { HostName, RegionName } from "../../model/id.ts";
import { livenessOf } from "../../model/liveness.ts";
import { hasUnresponsiveGate } from "../../model/member-diagnostic.ts";
import { recoverCommand } from "../../model/pending-decision.ts";
import { describeNames } from "../../model/primitives/describe.ts";
import type { RegionView, StatusView } from "../../model/status.ts";
import { hostViews } from "../../model/status.ts";
import { isOlder, previousRelease } from "../../model/version.ts";
import { unlessPlanned } from "./condition.ts";

export function regionConditions(view: StatusView): readonly Diagnostic[] {
  const { regions, links = [], region: self } = view;
  const silent = regions.filter((one) => one.name !== self && livenessOf(one) === "silent");
  return [
    ...silent.map(({ name, ...host }) =>
      diagnostic(
        "region-silent",
        name,
        unlessPlanned(view, name, "error"),
        `the agent of ${name} is silent`,
        adviceOnSilent(host),
      ),
    ),
    ...regions
      .filter((one) => !silent.includes(one))
      .flatMap(({ hosts = [] }) => hosts.filter((host) => livenessOf(host) === "silent"))
      .map(({ name, region, ...host }) =>
        diagnostic(
          "host-silent",
          name,
          unlessPlanned(view, name, "warning"),
          `the agent of host ${name} in ${region} is silent`,
          adviceOnSilent(host),
        ),
      ),
    ...hostViews(view).flatMap(({ name, awaits = {} }) =>
      Object.entries(awaits).map(([process, fields]) =>
        diagnostic("awaits-restart", process, "notice", describePendingRestart(name, process, fields)),
      ),
    ),
    ...hostViews(view).flatMap((host) => [...ofPlanes(host, view), ...ofVersion(host)]),
    ...links
      .filter(({ isBad }) => isBad)
      .map(({ from, to, lostPercent }) =>
        diagnostic(
          "link",
          `${from}/${to}`,
          "warning",
          `the link from ${from} to ${to} loses ${lostPercent} % of packets`,
          adviceOnLink,
        ),
      ),
    ...unreachedOf(view)
      .filter(([a, b]) => {
        const between = links.filter(({ from, to }) => [a, b].sort().join() === [from, to].sort().join());
        const isHealthy = between.length > 0 && between.every(({ lostPercent }) => lostPercent < 50);
        return !isHealthy && !between.some(({ isBad }) => isBad);
      })
      .map(([a, b]) =>
        diagnostic(
          "link",
          `${a}/${b}`,
          "warning",
          `${a} and ${b} have not reached each other lately, although other regions reach both`,
          adviceOnLink,
        ),
      ),
  ];
}

/** An unresponsive edge with a gate is reported sooner, by its member. */
function ofPlanes({ name: region, silentPlanes = [] }: RegionView, view: StatusView): readonly Diagnostic[] {
  const members = view.dataStores.flatMap((store) => store.members.filter((one) => hostOf(one) === region));
  return (members.some(hasUnresponsiveGate) ? [] : silentPlanes).map((name) =>
    diagnostic(
      "plane-silent",
      name,
      unlessPlanned(view, region, "warning"),
      `${name} does not answer the agent of ${region}, so clients that connect to it may fail`,
      'restart it; "holdfast traffic routers" says why it is unreachable',
      { causeKey: `outcomes-unknown/${name}` },
    ),
  );
}

function ofVersion({ name, version, agentAlive }: RegionView): readonly Diagnostic[] {
  if (!agentAlive || !version || !isOlder(version, previousRelease)) return [];
  const text = `${name} runs Holdfast ${version}, which cannot run beside the version of the other hosts`;
  return [diagnostic("unsupported-version", name, "error", text, "stop Holdfast there, and upgrade it")];
}

const adviceOnLink = "check the network between their hosts";

/** Pairs of regions in which one sees a service of the other as down, although it responds there. */
function unreachedOf(view: StatusView): readonly (readonly [RegionName, RegionName])[] {
  // Without the control store it is unknown which agents are alive.
  const alive = view.isStoreLost ? [] : view.regions.filter((region) => livenessOf(region) === "heard");
  const pairs = alive.flatMap(({ name: from, sees }) =>
    view.services.flatMap(({ name }) =>
      alive
        .filter((to) => sees[`${name}/${to.name}`] === "down" && to.sees[`${name}/${to.name}`] === "up")
        .map((to) => [from, to.name].sort().join(" ")),
    ),
  );
  return [...new Set(pairs)].map((pair) => pair.split(" ") as [RegionName, RegionName]);
}

export function adviceOnSilent({ agent = "", isExcluded }: Pick<RegionView, "agent" | "isExcluded">): string {
  const host = hostIn(agent);
  if (isExcluded)
    return `the control store was recovered without it: start its host, ${host}, only with a working link to this one, and run there: holdfast join`;
  return `check that its host${host && `, ${host},`} runs and reaches the other regions; on that host, run: systemctl status holdfast-agent`;
}

export function describePendingRestart(host: HostName, process: string, fields: readonly string[]): string {
  return `${process} needs a restart to apply the change to ${fields.join(", ")}: on the host of ${host} run "systemctl restart holdfast-edge"`;
}

/** No failover is possible without the control store, so its loss pages as late as a missing standby does. */
const storeLossPagesAfterMs = 60_000;

export function controlPlaneConditions(view: StatusView): readonly Diagnostic[] {
  const { isStoreLost, storeRefusal, unpublished, unsent = [], isMute, region } = view;
  const found: Diagnostic[] = isMute
    ? [
        diagnostic(
          "messages-lost",
          "",
          "warning",
          `the next failure will page no operator: ${unsent.join("; ")}`,
          'repair one of these notifiers, and test it: "holdfast incident notify NAME"',
          { hurtsInMs: 0 },
        ),
      ]
    : unsent.map((text, at) => diagnostic("unsent", view.unsentTo?.[at] ?? text, "warning", text));
  const others = view.regions.flatMap(({ name, hasAgent }) =>
    name === region || hasAgent === false ? [] : [name],
  );
  const hosts =
    others.length === 0 ? "" : `; if none answers, bring back the hosts of ${describeNames(others)}`;
  const storeSeverity = (view.storeSeenMsAgo ?? 0) < storeLossPagesAfterMs ? "warning" : "error";
  if (storeRefusal)
    found.push(
      diagnostic(
        "control-store-silent",
        region,
        storeSeverity,
        `the control store refuses the agent of ${region}: ${storeRefusal}`,
      ),
    );
  else if (isStoreLost)
    found.push(
      diagnostic(
        "control-store-silent",
        region,
        storeSeverity,
        `the control store does not answer the agent of ${region}`,
        `ask the agent of another region whether it is cut off too; if all are, start the members of the store${hosts}${adviceOnLastHost(view)}`,
      ),
    );
  if (!isStoreLost) found.push(...(view.silentStoreMembers ?? []).flatMap((url) => ofStoreMember(url, view)));
  if (unpublished)
    found.push(
      diagnostic(
        "table-unpublished",
        "",
        "warning",
        `the newest routing table is not published: ${unpublished}`,
        "",
        { hurtsInMs: 0 },
      ),
    );
  return found;
}

/** The command itself finds out which hosts respond, and corrects this list. */
function adviceOnLastHost(view: StatusView): string {
  const self = hostOf(view);
  const others = hostViews(view).flatMap(({ name, hasAgent }) =>
    name === self || hasAgent === false ? [] : name,
  );
  return others.length === 0
    ? ""
    : `; if they cannot come back, make sure that they are off, and run on ${self}: ${recoverCommand(others)}`;
}

/** A member whose whole host is lost, or has not joined yet, needs no diagnostic of its own. */
function ofStoreMember(url: string, view: StatusView): readonly Diagnostic[] {
  const hosts = hostViews(view).filter(({ agent }) => hostIn(agent) === hostIn(url));
  if (hosts.some((host) => ["silent", "new"].includes(livenessOf(host)))) return [];
  const isLastSpare = (view.spareStoreMembers ?? 1) < 1;
  return [
    diagnostic(
      "store-member-silent",
      hostIn(url),
      unlessPlanned(view, hosts[0]?.name ?? "", isLastSpare ? "error" : "warning"),
      `the member of the control store at ${url} does not answer${isLastSpare ? ", and the loss of one more would prevent any failover" : ""}`,
      'start it; if Holdfast created it, run "holdfast join" on its host, which also replaces lost, damaged or outdated data',
    ),
  ];
}
