/** The audit log of whole agents, in real files, connected as in `src/agent/process/auth.ts`. */
import { join } from "node:path";
import { FileAuditCopy } from "../../../src/adapters/system/audit-file.ts";
import type { AgentState } from "../../../src/core/machine/state.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { Audit } from "../../../src/features/auth/audit.ts";
import { automaticActions } from "../../../src/features/auth/automatic.ts";
import { createEvidence, type Evidence } from "../../../src/features/auth/evidence.ts";
import type { AuditCopy } from "../../../src/ports/audit.ts";
import { createRuntime } from "../../../src/runtime/runtime.ts";
import type { Life } from "./store.ts";
import type { Hooks, WholeAgent } from "./whole-agent.ts";

interface Trail {
  readonly audit: Audit;
  readonly kept: Evidence;
  readonly life: Life;
  state: AgentState | null;
}

/** Each host's state directory is `root/HOST`. */
export function auditTrails(root: string, topology: Topology, bytesMax?: number) {
  const trails = new Map<string, Trail>();
  /** Virtual time must stand still while this has entries. */
  const fileOperations = new Set<Promise<unknown>>();
  const track = <T>(operation: Promise<T>) => {
    const done: Promise<unknown> = operation
      .catch(() => undefined)
      .finally(() => fileOperations.delete(done));
    fileOperations.add(done);
    return operation;
  };

  const openCopy = (host: string, life: Life): AuditCopy => {
    const file = new FileAuditCopy(join(root, host, "audit", "audit.jsonl"), bytesMax);
    const whileAlive = (write: () => Promise<void>) => (life.isAlive() ? track(write()) : Promise.resolve());
    return {
      last: file.last,
      read: (after, max) => track(file.read(after, max)),
      readPending: () => file.readPending(),
      append: (lines) => whileAlive(() => file.append(lines)),
      savePending: (drafts) => whileAlive(() => file.savePending(drafts)),
    };
  };

  const start = ({ region, store, clock }: WholeAgent, life: Life): Evidence => {
    const ports = { store, clock, log() {} };
    const fetchFromPeers = async (after: number) => {
      const peer = [...trails.values()].find((one) => one.life.isAlive() && after < one.audit.end);
      return (await peer?.audit.read(after, 500)) ?? [];
    };
    const audit = new Audit({ ...ports, region, copy: openCopy(region, life), fetchFromPeers });
    void audit.open();
    const isLoaded = () => trail.state?.storeLoaded === true;
    const kept = createEvidence({ topology, region, audit, clock, isLoaded });
    const trail: Trail = { audit, kept, life, state: null };
    trails.set(region, trail);
    createRuntime(ports, new AbortController().signal).every("updating the audit log", 3000, () => {
      kept.release();
      return isLoaded() && audit.reconcile();
    });
    return kept;
  };

  const hooks: Pick<Hooks, "follow" | "onRecord"> = {
    onRecord({ region }, record) {
      trails.get(region)?.audit.receive(record);
      trails.get(region)?.kept.receive(record);
    },
    follow({ region }, state, event) {
      const trail = trails.get(region) as Trail;
      if (event.kind === "record-changed" && event.record === null) trail.kept.forget(event.key);
      for (const act of automaticActions(trail.state, state)) void trail.audit.note(act);
      if (state.storeLoaded) trail.audit.loaded();
      trail.state = state;
    },
  };
  return { start, hooks, fileOperations };
}
