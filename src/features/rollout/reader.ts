/** Reads topologies as the control store has them, and as people send them: each text is compiled once. */
import type { StoredTopology } from "../../core/model/rollout.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { Seal } from "../../ports/secrets.ts";
import { unpackTopology } from "./record.ts";

/** The topology that an agent runs, with its text. */
export interface TopologyInForce {
  readonly topology: Topology;
  readonly text: string;
  /** Of the rollout that it came with; 0: it is the file of this host. */
  readonly number: number;
  /** ROLLOUT-4. */
  readonly overrides: number | null;
}

export interface TopologyReader {
  /** A sentence: why it cannot be used. Rejects if another try may tell. */
  compile(text: string): Promise<Topology | string>;
  /** A sentence: why it cannot be used here. */
  open(stored: StoredTopology): Promise<TopologyInForce | string>;
}

export function createTopologyReader(options: {
  readonly compile: TopologyReader["compile"];
  readonly seal: Seal;
}): TopologyReader {
  let last: { readonly text: string; readonly compiled: Promise<Topology | string> } | null = null;
  /** Each text once: one of thousands of services takes seconds. */
  const compile = (text: string): Promise<Topology | string> => {
    if (text === last?.text) return last.compiled;
    const compiled = options.compile(text);
    last = { text, compiled };
    compiled.catch(() => {
      if (last?.compiled === compiled) last = null;
    });
    return compiled;
  };

  const open = async (stored: StoredTopology): Promise<TopologyInForce | string> => {
    const { number, digest } = stored;
    try {
      const text = unpackTopology(stored, options.seal);
      const topology = await compile(text);
      if (typeof topology === "string") return `topology ${number} is not valid here: ${topology}`;
      if (topology.digest !== digest)
        return `topology ${number} means something else to this version of Holdfast`;
      return { topology, text, number, overrides: null };
    } catch (error) {
      return `topology ${number} cannot be read: ${(error as Error).message}`;
    }
  };

  return { compile, open };
}
