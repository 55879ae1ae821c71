/** Everything that can be compared, by name. */
import { autoFailover } from "./auto-failover.ts";
import { holdfast } from "./holdfast.ts";
import { patroni } from "./patroni.ts";
import type { System } from "./system.ts";

/** The RPO is that of `holdfast init`. */
const installed = { profile: "fitted", withDefaults: true, rpoMs: 5000 } as const;

export const systems: readonly System[] = [
  holdfast({ profile: "fitted", replication: "synchronous", withDefaults: true }),
  holdfast({ ...installed, replication: "asynchronous" }),
  holdfast({ ...installed, replication: "asynchronous", survivesZone: true }),
  ...(["fitted", "fast", "balanced"] as const).flatMap((profile) =>
    (["synchronous", "asynchronous"] as const).map((replication) => holdfast({ profile, replication })),
  ),
  ...(["fastest", "default"] as const).flatMap((pace) =>
    (["synchronous", "strict", "asynchronous"] as const).map((mode) => patroni({ pace, mode })),
  ),
  ...(["tuned", "default"] as const).flatMap((pace) =>
    (["synchronous", "asynchronous"] as const).map((replication) => autoFailover({ pace, replication })),
  ),
];
