/** Writes the files that HAProxy needs before its start: the configuration from a topology, the map and the server states. */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import type { ThirdPartyRouter, Topology } from "../../core/model/topology.ts";
import { loadFileIfAny, replaceFileAsync } from "../../host/files/atomic-file.ts";
import { mapText } from "./haproxy-router.ts";
import { configText, type HaproxyLayout, mapPathOf, slotsOf, socketPathOf, statePathOf } from "./layout.ts";

/** A layout with slots for every target that a table of this topology may name. */
export function layoutFor(topology: Topology, router: ThirdPartyRouter): HaproxyLayout {
  return {
    name: router.name,
    region: router.region,
    bind: router.http,
    folder: router.stateDir,
    ...(topology.internalNetworks && { internalNetworks: topology.internalNetworks }),
    services: topology.services.map(({ name, endpoints, allow, rules, routes, isInternal, traffic }) => ({
      name,
      targets: endpoints.filter(({ region }) => allow.includes(region)),
      ...(routes && { routes }),
      ...(isInternal && { isInternal }),
      ...(traffic?.checks && { checks: traffic.checks }),
      tryTimeoutMs: rules.tryTimeoutMs,
      ...(rules.answerTimeoutMs !== undefined && { answerTimeoutMs: rules.answerTimeoutMs }),
    })),
  };
}

export const configPathOf = (layout: HaproxyLayout): string => join(layout.folder, "haproxy.cfg");

/** sun_path of unix(7) has 108 bytes including its end, and HAProxy binds `<path>.<pid>.tmp` before it renames it. */
const socketPathMaxBytes = 107 - ".4194304.tmp".length;

/**
 * `written`: the configuration is new, and a running HAProxy needs one reload to get its slots. `unchanged`: it is up to date.
 * The map and the states are written only if they are missing, because HAProxy restores its last table from them at its start.
 */
export async function prepareFiles(layout: HaproxyLayout): Promise<"written" | "unchanged"> {
  if (slotsOf(layout).length === 0)
    throw new Error(`${layout.name}: no service has an endpoint, so HAProxy would have nothing to serve`);
  const socket = socketPathOf(layout);
  if (socketPathMaxBytes < Buffer.byteLength(socket))
    throw new Error(
      `${layout.name}: the runtime socket ${socket} has a path longer than ${socketPathMaxBytes} bytes: choose a shorter stateDir`,
    );
  if (/[\s#"'\\$]/.test(layout.folder))
    throw new Error(
      `${layout.name}: stateDir ${layout.folder} has a character with a special meaning in HAProxy's configuration`,
    );
  await mkdir(layout.folder, { recursive: true, mode: 0o700 });
  const begin = new Map(layout.services.map(({ name }) => [`service/${name}`, "off"]));
  await writeIfNone(mapPathOf(layout), mapText(begin));
  await writeIfNone(statePathOf(layout), "1\n");
  const text = configText(layout);
  if ((await loadFileIfAny(configPathOf(layout))) === text) return "unchanged";
  await replaceFileAsync(configPathOf(layout), text);
  return "written";
}

async function writeIfNone(path: string, text: string): Promise<void> {
  if ((await loadFileIfAny(path)) === null) await replaceFileAsync(path, text);
}
