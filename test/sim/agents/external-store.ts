/** An external data store under whole agents: modelled databases, commands with a defect, and an operator who follows the status. */

import { outlookOf, withAccount } from "../../../src/agent/status/outlook.ts";
import { plain } from "../../../src/cli/output/paint.ts";
import { statusText } from "../../../src/cli/status/status.ts";
import type { ExternalStore } from "../../../src/core/model/database/external.ts";
import type { RoutingTable } from "../../../src/core/model/routing.ts";
import type { RequestBody } from "../../../src/core/model/status.ts";
import { tcpRouteTarget } from "../../../src/core/traffic/tcp-route.ts";
import { type WriterRecord, writerKey } from "../../../src/features/external-store/decisions/record.ts";
import type { CommandOutcome } from "../../../src/ports/host-commands.ts";
import { sleep } from "../../../src/runtime/waiting.ts";
import { baseTopology, type Scenario, type Stage } from "./crash-run.ts";
import type { WholeAgent } from "./whole-agent.ts";

export const actions = ["status", "fence", "promote", "rejoin"] as const;
/** With `nonsense` a command exits 0 and does nothing. With `fails late` it has had its effect. */
export const defects = ["hangs", "fails", "nonsense", "fails late"] as const;

export interface ExternalCase {
  /** `crash`: only the database dies. `loss`: its host is off, so no fence succeeds. */
  readonly event: "switchover" | "crash" | "loss";
  /** Lasts for 25 s from the event. */
  readonly defect?: readonly [(typeof actions)[number], (typeof defects)[number]];
  readonly lagSeconds?: number | null;
  /** A DBA has promoted the replica by hand, and written to it. */
  readonly isManual?: boolean;
  /** The only switchover's fence fails, and would make the primary read-only at its next start. */
  readonly isHalfFenced?: boolean;
  /** The first host cannot reach this member, as behind a firewall. Its fence powers off a member that it cannot reach. */
  readonly unreached?: "west" | "central";
  readonly mode?: "approve";
  /** Receives the operator's requests, and the codes of all problems. */
  readonly seen?: Set<string>;
}

const store: ExternalStore = {
  name: "crm",
  rpoMs: 5000,
  members: ["west", "central"].map((region) => ({
    name: `crm-${region}`,
    region,
    address: { host: region, port: 3306 },
  })),
  commands: { status: "status", fence: "fence", promote: "promote", rejoin: "rejoin" },
  listen: {},
  checkEveryMs: 1000,
  downAfterMs: 4000,
  commandTimeoutMs: 6000,
  rejoinTimeoutMs: 6000,
};
const targets = Object.fromEntries(store.members.map(({ region, address }) => [region, address]));

export function externalStore(
  stage: Stage,
  { event, defect, lagSeconds = 0, mode, isManual, isHalfFenced, unreached, seen = new Set() }: ExternalCase,
): Scenario {
  const west = { role: "primary", isUp: true, position: 0 };
  const central = { role: "replica", isUp: true, position: 0 };
  const record = () => stage.read<WriterRecord>(writerKey(store.name));
  const seconds = () => stage.world.kernel.now / 1e6;
  let [eventAt, requestedAt, acknowledged] = [0, 0, 0];
  let [restartsReadOnly, heldUntil] = [false, 0];

  const execute = (action: string, region: string): CommandOutcome => {
    const [member, other] = region === "west" ? [west, central] : [central, west];
    if (!member.isUp && (action !== "fence" || event === "loss"))
      return { kind: "failed", because: "no connection" };
    if (isHalfFenced && action !== "status" && member === west) restartsReadOnly = action === "fence";
    if (isHalfFenced && action === "fence") return { kind: "failed", because: "it stopped halfway" };
    if (action === "fence" && member.role === "primary") member.role = "fenced";
    if (action === "rejoin") member.role = "replica";
    if (action === "promote") {
      // Nothing can check what a command or an operator says about a database that is down.
      const isSaidToBeOff = !other.isUp && (seen.has("confirm-off") || seen.has("false fence"));
      if (other.role === "primary" && !isSaidToBeOff)
        stage.violate("EXTERNAL-3", "a promotion without a fence");
      if (event === "switchover" && member.position < acknowledged)
        stage.violate("EXTERNAL-4", "a switchover lost writes");
      member.role = "primary";
    }
    return {
      kind: "done",
      because: "",
      output: JSON.stringify({
        ...member,
        position: String(member.position),
        lagSeconds: other.isUp ? lagSeconds : null,
      }),
    };
  };

  /** Replicas are one call behind. One client bypasses the edges until the primary moves. */
  const write = () => {
    for (const [one, other] of [
      [west, central],
      [central, west],
    ] as const)
      if (one.role === "replica" && one.isUp && other.isUp) one.position = other.position;
    if (west.isUp && west.role === "primary" && central.role === "replica") acknowledged = ++west.position;
    const route = stage.read<{ table: RoutingTable }>("routing")?.table.stores[store.name];
    if (
      !isManual &&
      central.role === "primary" &&
      tcpRouteTarget({ targets }, route, () => false)?.host === "west"
    )
      stage.violate("EXTERNAL-5", "the stored table leads to the old primary");
  };

  const request = ({ running, clock }: WholeAgent, body: Partial<RequestBody>) => {
    if (seconds() < requestedAt + 4 || (body.kind === "switchover" && running.view().requests.length > 0))
      return;
    requestedAt = seconds();
    seen.add(body.confirmOff ? "confirm-off" : (body.kind ?? "approve"));
    const usual = {
      kind: "approve",
      dataStore: store.name,
      toRegion: null,
      ifEpoch: 0,
      by: "ada",
      why: "test",
    } as const;
    void running.planning.ordering.submit(
      `r${Math.round(requestedAt)}`,
      { ...usual, ...body },
      clock.timeout(3000),
    );
  };

  return {
    topology: { ...baseTopology, externalStores: [store], ...(mode && { mode }) },
    prefix: "external/",
    effects: (agent, life) => ({
      async run(action, { member_region: region = "" }, signal) {
        const { clock } = agent;
        const flaw = defect?.[0] === action && 0 < eventAt && seconds() < eventAt + 25 ? defect[1] : null;
        await sleep(clock, flaw === "hangs" ? 60_000 : 40, signal);
        if (flaw === "nonsense") seen.add(`false ${action}`);
        if (flaw === "nonsense") return { kind: "done", because: "", output: "OK" };
        if (!life.isAlive() || signal.aborted || flaw === "fails")
          return { kind: "failed", because: `it ${flaw}` };
        if (region === unreached && agent.region === "west") {
          if (action === "fence" && west.isUp && west.role === "primary")
            stage.violate("EXTERNAL-11", "a working primary was powered off");
          return { kind: "failed", because: "no route" };
        }
        const outcome = execute(action, region);
        if (action !== "status") stage.step(agent);
        await sleep(clock, 40);
        return flaw ? { kind: "failed", because: `it ${flaw}` } : outcome;
      },
    }),
    operate(agent) {
      write();
      // These read the status of every data store, whether Holdfast runs it or not.
      const [{ topology }, view] = [agent.running.state(), agent.running.view()];
      statusText(withAccount(topology, view), plain);
      outlookOf(topology, view);
      const viewOf = ({ running }: WholeAgent) => running.view().dataStores.find(({ external }) => external);
      const { external, members = [], primary } = viewOf(agent) ?? {};
      if (eventAt === 0) {
        if (!primary || members[1]?.role !== "standby" || seconds() < 12) return;
        eventAt = seconds();
        west.isUp = event === "switchover";
        if (isManual) [west.role, central.role, central.position] = ["fenced", "primary", west.position + 5];
      }
      for (const { code } of external?.problems ?? []) seen.add(code);
      const advice = external?.problems.find(({ code }) => code === "writes-stopped")?.advice ?? "";
      if (record()?.change) heldUntil = seconds();
      if (isHalfFenced && eventAt + store.commandTimeoutMs / 1000 < heldUntil)
        stage.violate("EXTERNAL-10", "clients wait for the fence to be undone");
      if (isHalfFenced && requestedAt > 0) return;
      if (record()?.writer === "central") west.isUp ||= record()?.stale.west?.problem !== "";
      else if (event === "switchover") request(agent, { kind: "switchover", toRegion: "central" });
      else if (advice.includes("--allow-data-loss")) request(agent, { kind: "allow-data-loss" });
      else if (advice.includes("--confirm-off") && event === "loss") request(agent, { confirmOff: "west" });
      else if (advice === "holdfast approve crm") request(agent, {});
    },
    missing() {
      const { writer, change, stale = {}, epoch, failedFence } = record() ?? {};
      if (isHalfFenced)
        return epoch === 2 && !change && !failedFence && !restartsReadOnly ? "" : JSON.stringify(record());
      const isRouted = stage.agents.every(({ running }) => {
        const route = running.state().routing.signed?.table.stores[store.name];
        return (
          tcpRouteTarget({ targets }, route, () => false)?.host === "central" &&
          running.view().requests.length === 0
        );
      });
      const isDone =
        writer === "central" &&
        !change &&
        !stale.west &&
        west.role === "replica" &&
        central.role === "primary";
      return isDone && isRouted && stage.read(`incident/crm-${epoch}`)
        ? ""
        : JSON.stringify({ west, central, isRouted, record: record() });
    },
  };
}
