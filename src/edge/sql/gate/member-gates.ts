/**
 * Opens and closes the gates of one edge, one for each member, when its configuration changes.
 *
 * - GATES-1. A gate stays open while clients write through it, because it must stop them when the lease expires.
 */
import type { MemberName } from "../../../core/model/id.ts";
import type { Address } from "../../../core/model/topology.ts";
import { MemberGate } from "./gate.ts";
import { forwarding, type GateConfig, type GateControl } from "./gate-control.ts";

/** The gate that listens at this address in this process. */
export function localGateAt(
  gates: ReadonlyMap<MemberName, GateControl>,
  { host, port }: Address,
): MemberGate | undefined {
  const gate = [...gates.values()].find(
    ({ boundAddress }) => boundAddress?.port === port && boundAddress.host === host,
  );
  return gate instanceof MemberGate ? gate : undefined;
}

export class MemberGates {
  readonly #createGate: (config: GateConfig) => GateControl;
  readonly #open: Map<MemberName, GateControl>;

  constructor(configs: readonly GateConfig[], createGate: (config: GateConfig) => GateControl) {
    this.#createGate = createGate;
    this.#open = new Map(configs.map((config) => [config.member, createGate(config)]));
  }

  get byMember(): ReadonlyMap<MemberName, GateControl> {
    return this.#open;
  }

  async listen(): Promise<Readonly<Record<MemberName, Address>>> {
    return Object.fromEntries(
      await Promise.all([...this.#open].map(async ([member, gate]) => [member, await gate.listen()])),
    );
  }

  /** Applies `configs` as far as possible. Resolves with a message for each change that failed. */
  async change(configs: readonly GateConfig[]): Promise<readonly string[]> {
    const problems: string[] = [];
    for (const [member, gate] of this.#open) {
      const wanted = configs.find((config) => config.member === member);
      if (wanted && JSON.stringify(wanted) === JSON.stringify(gate.config)) continue;
      if (gate.state.verdict === forwarding.closed)
        await gate.orderReaders({ epoch: 0, until: 0, leave: true });
      // Its member may have been promoted meanwhile.
      if (gate.state.verdict !== forwarding.closed) {
        problems.push(`the gate of ${member} is not reconfigured while clients write through it`);
        continue;
      }
      this.#open.delete(member);
      await gate.close();
    }
    for (const config of configs) {
      if (this.#open.has(config.member)) continue;
      const gate = this.#createGate(config);
      try {
        await gate.listen();
        this.#open.set(config.member, gate);
      } catch (error) {
        problems.push((error as Error).message);
        await gate.close();
      }
    }
    return problems;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#open.values()].map((gate) => gate.close()));
  }
}
