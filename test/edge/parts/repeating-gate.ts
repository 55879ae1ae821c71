/** The client of a gate for tests without an agent. Like an agent, it repeats an order that a busy edge does not respond to in time. */
import { EdgeGate } from "../../../src/adapters/edge/edge-gate.ts";
import type { GateOrder } from "../../../src/ports/router.ts";
import type { TestEdge } from "./edges.ts";
import { adminToken } from "./tables.ts";

export class RepeatingGate extends EdgeGate {
  override order(order: GateOrder, attemptsLeft = 20): Promise<boolean> {
    return super.order(order).catch((error) => {
      if (!error.retryable || attemptsLeft === 1) throw error;
      return this.order(order, attemptsLeft - 1);
    });
  }
}

export function gateOf(edge: TestEdge): RepeatingGate & AsyncDisposable {
  const { hostname, port } = new URL(edge.admin);
  const gate = new RepeatingGate({ admin: { host: hostname, port: Number(port) }, token: adminToken });
  return Object.assign(gate, { [Symbol.asyncDispose]: () => gate.close() });
}
