/**
 * `npm run bench -- machine`: the CPU time of one agent's state machine by the number of services, each in three regions: per idle
 * second, and until the table is published after one service, or a whole region, is down for all agents. It includes the digests for
 * the journal, but no disk or network I/O.
 *
 *     npm run bench -- machine --services 10,100,1000,2000 --json FILE
 */
import { createHash } from "node:crypto";
import type { AgentEventBody } from "../src/core/machine/event.ts";
import { transition } from "../src/core/machine/machine.ts";
import { stepEntry } from "../src/core/machine/observers/recording.ts";
import { type AgentState, initialState } from "../src/core/machine/state.ts";
import type { AgentRecord } from "../src/core/model/record.ts";
import type { Topology } from "../src/core/model/topology.ts";
import { plainShape, topologyOf } from "../src/sim/shapes.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  services: { type: "string", default: "1,10,100,1000,2000" },
  json: { type: "string" },
});
const hasher = { digest: (text: string) => createHash("sha256").update(text).digest("hex") };

function topologyWith(count: number): Topology {
  const topology = topologyOf(plainShape);
  const [service] = topology.services;
  if (!service) throw new Error("the plain shape has a service");
  const services = Array.from({ length: count }, (_, index) => ({
    ...service,
    name: `service-${index}`,
    dataStores: [],
  }));
  return { ...topology, dataStores: [], services };
}

/** The agent of `west`, with a store that answers at once, and two others who see what it sees. */
class Region {
  readonly #topology: Topology;
  #state: AgentState;
  #at = 1000;
  #revision = 1;
  #beat = 1;
  published = 0;

  constructor(topology: Topology) {
    this.#topology = topology;
    this.#state = initialState({ self: "west", boot: "west-1", topology, at: this.#at });
    this.tell({ kind: "sighted", sees: {}, unlisted: "up" });
    this.tell({ kind: "store-loaded" });
  }

  tell(body: AgentEventBody): void {
    const event = { ...body, at: this.#at, wall: this.#at };
    const { state, commands } = transition(this.#state, event, hasher);
    this.#state = state;
    stepEntry(event, commands, hasher);
    for (const command of commands) {
      if (command.kind === "apply-table")
        this.tell({ kind: "table-applied", generation: command.table.table.generation });
      if (command.kind !== "write" && command.kind !== "publish") continue;
      const revision = ++this.#revision;
      if (command.kind === "publish") {
        this.published++;
        const record = { table: command.table, keyId: "", signature: "" };
        this.tell({ kind: "record-changed", key: "routing", revision, record });
      }
      this.tell({ kind: "write-replied", id: command.id, outcome: { kind: "succeeded", revision } });
    }
  }

  second(): void {
    const own = this.#state.agents.west?.record;
    for (const region of ["central", "east"]) {
      if (!own) continue;
      const record: AgentRecord = { ...own, region, boot: region, beat: ++this.#beat };
      this.tell({ kind: "record-changed", key: `agent/${region}`, revision: ++this.#revision, record });
    }
    this.#at += 1000;
    this.tell({ kind: "woken" });
  }

  lose(services: number): void {
    for (const sight of ["suspected", "down"] as const) {
      const lost = this.#topology.services.slice(0, services);
      this.tell({
        kind: "sighted",
        sees: Object.fromEntries(lost.map(({ name }) => [`${name}/east`, sight])),
      });
      this.second();
    }
    for (let second = 0; second < 2; second++) this.second();
  }
}

function cpuMs(work: () => void): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

function measure(services: number) {
  const topology = topologyWith(services);
  const quietSeconds = 200;
  const runs = Array.from({ length: 7 }, () => {
    const region = new Region(topology);
    for (let second = 0; second < 5; second++) region.second();
    const quietMs = cpuMs(() => {
      for (let second = 0; second < quietSeconds; second++) region.second();
    });
    const published = region.published;
    const oneMs = cpuMs(() => region.lose(1));
    const regionMs = cpuMs(() => region.lose(services));
    if (region.published === published) throw new Error("the loss of a service changed no table");
    return { quietMs: quietMs / quietSeconds, oneMs, regionMs };
  });
  return {
    services,
    quietMs: median(runs.map(({ quietMs }) => quietMs)),
    oneMs: median(runs.map(({ oneMs }) => oneMs)),
    regionMs: median(runs.map(({ regionMs }) => regionMs)),
  };
}

console.log("services   a quiet second   one service lost   a region lost");
const results = values.services.split(",").map((text) => {
  const result = measure(numberFlag("services", text));
  const cell = (ms: number, width: number) => `${ms.toFixed(2)} ms`.padStart(width);
  console.log(
    `${String(result.services).padStart(8)}${cell(result.quietMs, 17)}${cell(result.oneMs, 19)}${cell(result.regionMs, 16)}`,
  );
  return result;
});
writeResults(values.json, { results });
