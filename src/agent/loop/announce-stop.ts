/** Withdraws an agent's short deadlines and lengthens its leases before it stops, so that its primaries outlast a restart (DIRECT-3, LEASE-11). */
import { holdsShortDeadline } from "../../core/machine/direct-heartbeats/direct-heartbeats.ts";
import { awaitsRestartLease } from "../../core/machine/lease-write.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Clock } from "../../ports/clock.ts";
import { sleep } from "../../runtime/waiting.ts";
import type { Controller } from "./controller.ts";

/** An election of etcd, as when its member on this host restarts too, and then two writes to a distant leader. */
const withdrawWithinMs: SpanMs = 4000;

/** Resolves when the control store has confirmed the withdrawal, or has taken too long. The agent keeps working meanwhile. */
export async function announceStop(
  controller: Pick<Controller, "dispatch" | "state">,
  clock: Clock,
): Promise<void> {
  controller.dispatch({ kind: "stop-announced" });
  const until = clock.now() + withdrawWithinMs;
  const isPending = () => holdsShortDeadline(controller.state()) || awaitsRestartLease(controller.state());
  while (isPending() && clock.now() < until) await sleep(clock, 10);
}
