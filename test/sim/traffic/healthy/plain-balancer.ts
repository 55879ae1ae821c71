/** A model of HAProxy's defaults: round robin in one region, the first healthy backup elsewhere, and checks with `inter 2s fall 3 rise 2`. */
import type { Balancer, Instance } from "./application.ts";
import type { VirtualTime } from "./virtual-time.ts";

const checkMs = 2000;

/** `homeOf` maps the region of a user to the region that serves them. */
export function plainBalancer(
  instances: readonly Instance[],
  time: VirtualTime,
  homeOf: (region: number) => number,
): Balancer {
  const down = new Set<Instance>();
  const check = (instance: Instance, contrary: number) => {
    const finish = (hasPassed: boolean) => {
      if (timer.run === null) return;
      timer.run = null;
      const inRow = hasPassed === down.has(instance) ? contrary + 1 : 0;
      const hasChanged = inRow === (hasPassed ? 2 : 3);
      if (hasChanged && !down.delete(instance)) down.add(instance);
      time.after(checkMs, () => check(instance, hasChanged ? 0 : inRow));
    };
    const timer = time.after(instance.isListening ? checkMs : 0, () => finish(false));
    if (instance.isListening) instance.send(instance.region, null, () => finish(true));
  };
  for (const instance of instances) check(instance, 0);
  const turns: number[] = [];
  return (region, request, respond) => {
    const healthy = instances.filter((one) => !down.has(one));
    const home = healthy.filter((one) => one.region === homeOf(region));
    // A refused connection is dispatched again.
    const listening = (0 < home.length ? home : healthy.slice(0, 1)).filter((one) => one.isListening);
    turns[region] = (turns[region] ?? 0) + 1;
    const instance = listening[turns[region] % listening.length];
    if (instance) instance.send(region, request, respond);
    else respond(503, []);
  };
}
