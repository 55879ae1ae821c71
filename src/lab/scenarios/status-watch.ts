/** Records what every agent tells an operator during a scenario, and what their incident counts afterwards. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { AgentClient, operatorConnector } from "../../adapters/adapters.ts";
import { reportingRegions } from "../../core/model/liveness.ts";
import { hostViews, type StatusView } from "../../core/model/status.ts";
import { operatorActionText, operatorActionTexts } from "../../core/review/situation.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { hostsWith } from "../hosts.ts";
import type { Lab } from "./lab.ts";
import {
  type ClientEvidence,
  type CountedIncident,
  failureBounds,
  type StatusEvidence,
  type StatusSample,
} from "./status-verdict.ts";

type Host = Lab["world"]["layout"]["regions"][number];

const everyMs = 2000;
const timeoutMs = 3000;
/** An incident can span several rounds of one lab. */
const earlierRounds = new WeakMap<
  Lab,
  { readonly possible: number; readonly incident: CountedIncident | null }
>();

export function watchStatus(lab: Lab) {
  const { regions: hosts, secretsDir } = lab.world.layout;
  const tokenFile = join(secretsDir, "token");
  const access = {
    token: readFileSync(tokenFile, "utf8").trim(),
    connector: operatorConnector([tokenFile]),
    timeoutMs,
  };
  const ask = <T>({ host, ports }: Host, call: (client: AgentClient) => Promise<T>) =>
    AgentClient.ask({ ...access, address: { host, port: ports.agent } }, call).catch(() => null);
  const stopping = new AbortController();
  const samples: StatusSample[] = [];
  const edges = new Map(
    hostsWith("edge", hosts).map(({ name, host, ports }) => [name, `http://${host}:${ports.edge}`]),
  );
  let alert: string | undefined;
  let hasWrongClock = false;

  const watch = async (host: Host) => {
    while (!stopping.signal.aborted) {
      const at = monotonicNow();
      const [view, isEdgeUp] = await Promise.all([
        ask(host, (client) => client.status()),
        isUp(edges.get(host.name)),
      ]);
      if (!isEdgeUp) edges.delete(host.name);
      alert = view?.alarm?.id ?? alert;
      hasWrongClock ||= 2 * timeoutMs < Math.abs((view?.saidAt ?? Date.now()) - Date.now());
      samples.push({
        agent: host.name,
        at,
        reaches: view ? [host.name, ...reportingRegions(hostViews(view))] : [],
        reassurance: view && reassuranceIn(view),
      });
      await sleep(everyMs, undefined, { signal: stopping.signal }).catch(() => undefined);
    }
  };
  const watching = Promise.all(hosts.map(watch));
  const stop = async () => {
    stopping.abort();
    await watching;
  };

  /** Takes the highest count, as the review of a closed alert does. */
  const readIncident = async (id: string): Promise<CountedIncident | null> => {
    const reviews = (
      await Promise.all(hosts.map((host) => ask(host, (client) => client.review(id))))
    ).flatMap((one) => one ?? []);
    const [first] = reviews;
    if (!first) return null;
    const instantOf = (wall: number) => monotonicNow() - (Date.now() - wall);
    const failed = Math.max(...reviews.map(({ requests }) => requests?.failed ?? 0));
    return { id, failed, from: instantOf(first.beganAt), to: instantOf(first.endedAt ?? Date.now()) };
  };

  return {
    [Symbol.asyncDispose]: stop,
    /** Call after the clients have stopped. `failover` is the ID of the run's first change of primary. */
    async evidence(groups: ClientEvidence["groups"], failover: string | undefined): Promise<StatusEvidence> {
      await stop();
      const earlier = earlierRounds.get(lab);
      const id = hasWrongClock ? undefined : (alert ?? failover);
      const counted = earlier?.incident?.id === id ? (earlier?.incident?.failed ?? 0) : 0;
      // The last failures take some seconds to reach the agents.
      for (const deadline = monotonicNow() + 5 * everyMs; ; await sleep(everyMs)) {
        const incident = id === undefined ? null : await readIncident(id);
        const own = failureBounds({ groups, edges }, incident);
        const bounds = { certain: counted + own.certain, possible: (earlier?.possible ?? 0) + own.possible };
        if (incident && incident.failed < bounds.certain && monotonicNow() < deadline) continue;
        earlierRounds.set(lab, { possible: bounds.possible, incident });
        return { groups, edges, samples, incident, bounds };
      }
    },
  };
}

/** Returns the headline if the status is OK, or says that no action is needed. */
function reassuranceIn(view: StatusView): string | null {
  if (!view.account) return null;
  const action = operatorActionText(view, view.account.you);
  return [operatorActionTexts.wait, operatorActionTexts.rest].includes(action)
    ? `${view.account.customers.text}. ${action}`
    : null;
}

async function isUp(edge: string | undefined): Promise<boolean> {
  if (edge === undefined) return false;
  return fetch(`${edge}/.holdfast/livez`, { signal: AbortSignal.timeout(timeoutMs) })
    .then((response) => response.text())
    .then(
      () => true,
      () => false,
    );
}
