/** Free ports on the loopback address, for the lab and for tests. Prefer port 0 where the server can report its address. */

import { findFreePorts } from "../../host/network/free-ports.ts";

export { findFreePorts };

export async function freePort(): Promise<number> {
  const [port] = await findFreePorts(1);
  return port as number;
}
