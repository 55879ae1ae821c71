/** Everything that can be compared, by name. */
import { layouts } from "../../src/core/config/starter.ts";
import { autoFailover } from "./auto-failover.ts";
import { holdfast, installedHoldfast } from "./holdfast.ts";
import { patroni } from "./patroni.ts";
import type { System } from "./system.ts";

export const systems: readonly System[] = [
  ...layouts.map(installedHoldfast),
  // Three members, like the peers. `large-database` compares its throughput with theirs.
  holdfast({ profile: "fitted", replication: "synchronous", withDefaults: true }),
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
