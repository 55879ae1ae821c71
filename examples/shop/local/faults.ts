/** The faults to try on the local shop. Each resolves with the function that repairs it. */
import { inject } from "../../../src/lab/faults.ts";
import type { Shop } from "./deployment.ts";

export type Repair = (signal: AbortSignal) => unknown;

/** Kills every process of the region. */
export async function loseRegion({ world }: Shop, region: string): Promise<Repair> {
  const injection = await inject(world, "region-kill", world.region(region).name, 0);
  return (signal) => injection.end(signal);
}

export function killService(shop: Shop, service: string): Repair {
  const restarts = instancesOf(shop, service).map((instance) => instance.stop());
  return () => restarts.map((restart) => restart());
}

/** A frozen process still accepts connections, but never responds. */
export function freezeService(shop: Shop, service: string): Repair {
  const send = (signal: NodeJS.Signals) => {
    for (const instance of instancesOf(shop, service)) instance.signal(signal);
  };
  send("SIGSTOP");
  return () => send("SIGCONT");
}

/** A bad migration: the login service passes its health check, and fails every request. */
export async function breakLogin({ query }: Shop): Promise<Repair> {
  await query("login-db", "alter table sessions rename to old_sessions");
  return () => query("login-db", "alter table old_sessions rename to sessions");
}

function instancesOf({ world, topology }: Shop, service: string) {
  const names = topology.services.map(({ name }) => name);
  if (!names.includes(service)) throw new Error(`name one of the services: ${names.join(", ")}`);
  return world.processes().filter(({ spec }) => spec.name.startsWith(`${service} `));
}
