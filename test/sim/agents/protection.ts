/** What must hold during and between operations. The simulator's own oracle checks the acknowledged writes. */

import type { ArchiveRecord } from "../../../src/core/model/archive.ts";
import { isTlsRequired } from "../../../src/core/model/formats.ts";
import { type LeaseRecord, recordKeys } from "../../../src/core/model/record.ts";
import { type Micros, seconds } from "../../../src/sim/kernel.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import type { Stage } from "./crash-run.ts";

/** Longer than the pause of a major upgrade, and than the handover of an archive to another agent. */
const repairedWithin = seconds(60);

/**
 * Returns a check to call regularly, with the time at which the last fault ends. Mandatory TLS may never lapse. The other
 * properties may, until the agents have had time to repair them; the check returns those that are lapsed now.
 */
export function watchProtection(stage: Stage): (calmFrom: Micros) => readonly string[] {
  const heldAt = new Map<string, Micros>();
  return (calmFrom) => {
    const { now } = stage.world.kernel;
    for (const { state, region } of stage.agents) {
      if (state?.storeLoaded && !isTlsRequired(state))
        stage.violate("FORMAT-4", `${region} accepts plain text`);
    }
    const lapsed: string[] = [];
    for (const [property, holds] of Object.entries(propertiesOf(stage))) {
      if (holds) heldAt.set(property, now);
      else lapsed.push(property);
      if (Math.max(calmFrom, heldAt.get(property) ?? 0) + repairedWithin < now)
        stage.violate("protection", `no longer true: ${property}`);
    }
    return lapsed;
  };
}

function propertiesOf({ world, agents, read }: Stage): Readonly<Record<string, boolean>> {
  const lease = read<LeaseRecord>(recordKeys.lease(storeName));
  const archive = read<ArchiveRecord>(recordKeys.archive(storeName, "bucket"));
  const running = agents.filter(({ process }) => process.running);
  return {
    "writes are acknowledged": world.kernel.now - seconds(2) < world.oracle.lastAckAt,
    "commits wait for a standby": 0 < (lease?.durable.acknowledgements ?? 0),
    "the archive is fresh": running.some(({ clock }) => clock.wall() - 10_000 < (archive?.completeAt ?? 0)),
    "the status names the real primary and standbys": running.every((agent) => {
      const { primary, members = [] } = agent.running.view().dataStores[0] ?? {};
      return members.every(({ name, streaming }) => {
        const real = world.members.get(name);
        return real?.isPrimary === (name === primary?.member) && Boolean(real.streaming) === streaming;
      });
    }),
  };
}
