/**
 * `holdfast join --try`: checks a host against its region's requirements before it joins. Changes nothing.
 */

import { statfsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { makeId, nearestDirectory } from "../adapters/adapters.ts";
import type { HostNeeds } from "../agent/process/join/protocol.ts";
import { possibleEtcdMember } from "../agent/process/local-etcd-member.ts";
import { lint } from "../core/config/analysis/lint.ts";
import { rate, rateBandwidth, rateCores, rateSpace } from "../core/config/analysis/ratings.ts";
import { type Diagnostic, diagnostic, worstOf } from "../core/model/diagnostic.ts";
import { hostsOf } from "../core/model/hosts.ts";
import type { Topology } from "../core/model/topology.ts";
import { version } from "../core/model/version.ts";
import { agentLines, diskLines, featureLines, watchLoop } from "./doctor/host-lines.ts";
import { exit, exitWith, reportError } from "./exit.ts";
import { measurementTable } from "./output/diagnostics.ts";
import { measurement, round } from "./output/measurement.ts";
import { paintFor } from "./output/paint.ts";
import { type HostArguments, withUser } from "./setup/host.ts";
import { callInviter, timeInviter } from "./setup/inviter.ts";
import { previousInstallationProblem } from "./setup/previous-installation.ts";
import { closedPorts } from "./setup/reachability.ts";
import { unmetOnThisHost } from "./setup/requirements.ts";
import { surveyHost } from "./setup/survey.ts";
import { readToken, wrongToken } from "./setup/token.ts";
import { requireValid } from "./topology/topology-file.ts";

/** Long enough for two clock measurements. */
const measureForMs = 5000;

export async function tryHost(text: string, given: HostArguments): Promise<void> {
  const token = readToken(text);
  if (token === null) return reportError(wrongToken, exit.usage);
  const guest = makeId() + makeId();
  const seen = await callInviter(token, { guest, step: "look" });
  if (seen.kind !== "seen")
    return reportError(
      seen.kind === "refused" ? seen.because : "the other host gave an unexpected answer",
      exit.refused,
    );
  const { region, needs } = seen;
  const topology = requireValid(seen.topology, "the topology of the other host");
  process.stderr.write(`measuring this host as ${region} of ${topology.name}; nothing is changed\n`);
  const isManagedEtcd = seen.hasOwnEtcd !== false;
  const member = isManagedEtcd ? possibleEtcdMember(topology, region) : null;
  const { obstacles, lacks } = await surveyHost(topology, region, member, withUser(given), false, seen);
  // A new host may still lack PostgreSQL and etcd, which the join installs.
  const isInstalledLater = lacks !== "";
  const usedBefore = previousInstallationProblem(given, topology, region, member);
  const loop = watchLoop(topology);
  const [links] = await Promise.all([
    Promise.all(
      hostsOf(topology)
        .filter(({ name }) => name !== region)
        .map((other) => agentLines(topology, other, measureForMs)),
    ),
    pause(measureForMs),
  ]);
  const here = new Set([region]);
  const lines = [
    ...[
      ...(usedBefore === null ? [] : [usedBefore]),
      ...obstacles,
      ...(await closedPorts(topology, region, token.address.host, isManagedEtcd)),
    ].map((obstacle) => (obstacle === lacks && isInstalledLater ? laterLine(lacks) : problemLine(obstacle))),
    ...(await unmetOnThisHost(topology, region, seen, false))
      .filter(({ requirement }) => ["singleton", "hook", "directory"].includes(requirement.kind))
      .map(({ text, advice }): Diagnostic => ({ ...problemLine(text), severity: "warning", advice })),
    ...links.flat(),
    loop(),
    // Measure bandwidth last, because it would distort the latency measurements.
    ...(needs ? needLines(needs, await timeInviter(token, guest), given.stateDir) : []),
    ...(await diskLines(topology, here, guest)),
    ...(isInstalledLater ? [] : await featureLines(topology, here)),
    ...topologyLines(topology, region, links.flat()),
    versionLine(seen.version),
  ];
  process.stdout.write(`${measurementTable(lines, paintFor(process.stdout))}\n`);
  const canJoin = worstOf(lines) !== "error";
  process.stdout.write(
    canJoin
      ? `this host can join as ${region}: run the command again, without --try${isInstalledLater ? ", and with --install" : ""}\n`
      : `this host should not join as ${region} yet: see the problems above; the invitation is still valid\n`,
  );
  exitWith(canJoin ? exit.ok : exit.objectivesNotMet);
}

function problemLine(measured: string): Diagnostic {
  const fits = "a host that meets all requirements of the setup";
  return measurement("host-setup", "set up", measured, { fit: "problem", fits, advice: "" });
}

function laterLine(missing: string): Diagnostic {
  return {
    ...problemLine(missing),
    severity: "warning",
    advice: "holdfast join offers to install it when run in a terminal",
  };
}

/** `perSecond` is the measured download rate from the inviting host, in bytes. */
function needLines({ perSecond: wal, bytes, cores: theirs }: HostNeeds, perSecond: number, stateDir: string) {
  const { bavail, bsize } = statfsSync(nearestDirectory(stateDir) ?? "/");
  const [free, cores] = [bavail * bsize, availableParallelism()];
  return [
    measurement(
      "bandwidth",
      "link: bandwidth",
      `${rate(perSecond)} from the inviting host`,
      rateBandwidth(perSecond, wal),
      {
        bytesPerSecond: round(perSecond),
      },
    ),
    measurement("disk-space", "disk: space", `${Math.floor(free / 1e9)} GB free`, rateSpace(free, bytes), {
      freeBytes: free,
    }),
    measurement("cores", "host: cores", String(cores), rateCores(cores, theirs), { cores }),
  ];
}

/** What `holdfast check` says of this region over its own links: jurisdiction, failure domains, votes, recovery. */
function topologyLines(
  topology: Topology,
  region: string,
  links: readonly Diagnostic[],
): readonly Diagnostic[] {
  const farthestMs = Math.max(...links.map(({ params }) => Number(params.medianMs ?? 0)), 1);
  // A write to etcd goes to its leader and to a majority before others see it.
  const findings = lint(topology, { roundTripMs: 2 * farthestMs });
  const mentionsRegion = new RegExp(`(^|[^\\w-])${region}($|[^\\w-])`);
  const wanted = 'a topology without this finding of "holdfast config check"';
  return findings
    .filter(({ severity, subject, text }) => severity !== "info" && mentionsRegion.test(`${subject} ${text}`))
    .map(({ code, subject, severity, text, advice }) =>
      diagnostic(code, `topology: ${subject.split("/")[1]}`, severity, text, advice, { wanted }),
    );
}

function versionLine(theirs: string): Diagnostic {
  const isSame = theirs === version;
  const advice = isSame ? "" : "install the same version";
  const verdict = { fit: isSame ? "ok" : "warning", fits: "the same version on all hosts", advice } as const;
  return measurement("versions", "version", `${version}, the other host has ${theirs}`, verdict);
}
