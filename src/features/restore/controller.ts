/** Runs the restore in place of each archived data store, by the rules of `features/restore/decisions.ts`. */

import type { AgentState } from "../../core/machine/state.ts";
import type { ArchiveView } from "../../core/model/archive.ts";
import type { HostCheck } from "../../core/model/host-requirements.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { RequestRecord } from "../../core/model/record.ts";
import type { RunArchiveTask } from "../../ports/archive-tasks.ts";
import { startController } from "../../runtime/controller.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import { decideRestore, type Progress, type RestoreEffect, type RestoreFacts, readyIn } from "./decisions.ts";

export function startRestoring(
  runtime: Runtime,
  state: () => AgentState,
  archives: () => readonly ArchiveView[],
  run: RunArchiveTask,
  hostChecks: () => readonly HostCheck[],
): void {
  const { topology, self: region } = state();
  const archived = topology.dataStores.filter(({ archive }) => archive !== undefined);
  startController<RestoreFacts, RequestRecord, RestoreEffect, Progress>(runtime, {
    name: "the restore in place",
    everyMs: 1000,
    decide: decideRestore,
    write: (key, expect, record) => writeUntilKnown(runtime, key, expect, JSON.stringify(record)),
    *observe(tasks) {
      for (const dataStore of archived)
        yield { state: state(), dataStore, archives: archives(), task: tasks.get(dataStore.name) };
    },
    async perform({ dataStore: store, request, places }, signal, report) {
      const { name, archive } = store;
      const { member = "", lease } = state().dataStores[name] ?? {};
      const order = { topology: topology.name, region, store, keyFile: archive?.keyFile };
      const reportProgress = (detail: string) => report({ status: "running", detail });
      const to = request?.restore?.to ?? null;
      const failures: string[] = [];
      for (const place of to === null ? places.slice(0, 1) : places) {
        if (!request) return void (await run({ ...order, kind: "drop-restored", place }, signal));
        reportProgress(
          to === null ? "preparing the data that was set aside" : `restoring from ${place.name}`,
        );
        const { rates, branch: served } =
          archives().find((one) => one.dataStore === name && one.place === place.name) ?? {};
        const { branch, acceptsSuspectBackup: acceptsSuspect } = request.restore ?? {};
        const target = { request: request.id, to, served, branch, acceptsSuspect };
        const restoredAt = lease?.record.restored?.at;
        const versionChange = {
          isAccepted: request.restore?.acceptsVersionChange === true,
          hosts: hostChecks(),
        };
        try {
          await run(
            { ...order, kind: "restore", place, ...target, restoredAt, rates, versionChange },
            signal,
            reportProgress,
          );
          runtime.log(
            "info",
            `${member} has restored ${name} into a separate directory, and is switching to the restored data`,
          );
          return report(readyIn(member ?? ""));
        } catch (error) {
          if (signal.aborted) return;
          const home = place.to.kind === "folder" ? hostOf(place.to) : region;
          const where = home === region ? "" : ` (located in ${home}, read from ${region})`;
          failures.push(`${to === null ? "" : `${place.name}${where}: `}${(error as Error).message}`);
        }
      }
      runtime.log("warning", `the restore of ${name} failed: ${failures.join("; ")}`);
      report({ status: "failed", detail: `nothing was changed: ${failures.join("; ")}` });
    },
  });
}
