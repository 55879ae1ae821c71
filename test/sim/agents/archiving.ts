/** The crash scenario of WAL archiving. */
import type { ArchiveRecord } from "../../../src/core/model/archive.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import type { Objects } from "../../../src/ports/objects.ts";
import { sleep } from "../../../src/runtime/waiting.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import { baseTopology, type Scenario, type Stage } from "./crash-run.ts";

/** The archive gets a base backup and a restore test, and its record never claims WAL that the bucket lacks. */
export function archiving(stage: Stage): Scenario {
  const to = { kind: "s3", endpoint: "", bucket: "b", prefix: "", region: "", jurisdiction: "here" } as const;
  const archive = { backupHour: 0, keepMs: 1e9, proveEveryMs: 1e9, places: [{ name: "bucket", to }] };
  const key = recordKeys.archive(storeName, "bucket");
  let archived = 0;
  return {
    topology: { ...baseTopology, dataStores: baseTopology.dataStores.map((one) => ({ ...one, archive })) },
    prefix: key,
    effects: (agent) => ({
      openDestination: () => ({ title: "bucket", isWriteOnly: async (_signal) => true }) as Objects,
      wal: {
        async uploadWal({ upTo, end, timeline }) {
          await sleep(agent.clock, 200);
          archived = Math.max(archived, end);
          const id = `7-${timeline.toString(16).padStart(8, "0")}-i`;
          return {
            upTo: { timeline: id, position: end },
            isComplete: true,
            gap: null,
            begins: upTo ? null : 0,
          };
        },
        reportDamage: () => undefined,
        commitMarker: async () => "1",
        async retainWalFrom(position) {
          if (archived < (position ?? Number.POSITIVE_INFINITY))
            stage.violate(
              "ARCHIVESLOT-1",
              `${agent.region} keeps WAL from ${position}; the bucket has ${archived}`,
            );
          return 0;
        },
      },
      async runArchiveTask(order) {
        if (order.kind === "find-loss") return { loss: "" };
        const { clock } = agent;
        const at = clock.wall();
        await sleep(clock, 3000);
        if (order.kind === "prove")
          return { proof: { at, to: order.to, problem: "", copyRate: 1, replayRate: 1, tables: 1, rows: 1 } };
        const last = { name: String(at), takenAt: at, endedAt: clock.wall(), bytes: 1, end: archived };
        return { backups: { first: last, last } };
      },
    }),
    operate() {},
    missing() {
      const record = stage.read<ArchiveRecord>(key);
      if (archived < (record?.upTo?.position ?? 0))
        stage.violate("archive", "its record is ahead of the bucket");
      return record?.backups && record.proof && !record.backingUp ? "" : `it is at ${JSON.stringify(record)}`;
    },
  };
}
