/** Sets up an agent's users and audit log from the files on its host. */

import { join } from "node:path";
import { AgentClient, adminSignerOf, FileAuditCopy, systemClock } from "../../adapters/adapters.ts";
import type { AgentEvent } from "../../core/machine/event.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { UsersRecord } from "../../core/model/access/users.ts";
import { hostsOf } from "../../core/model/hosts.ts";
import { accessStatusOf, createAccess } from "../../features/auth/access.ts";
import { Audit, type AuditParts } from "../../features/auth/audit.ts";
import { fetchEarliest } from "../../features/auth/audit-peers.ts";
import { automaticActions } from "../../features/auth/automatic.ts";
import { createEvidence } from "../../features/auth/evidence.ts";
import type { AccessStatus } from "../../features/auth/handlers.ts";
import { Users } from "../../features/auth/users.ts";
import { readFileIfAny, replaceFileAsync } from "../../host/files/atomic-file.ts";
import type { KeptRecords } from "../../ports/audit.ts";
import type { Log } from "../../runtime/log.ts";
import { createRuntime } from "../../runtime/runtime.ts";
import type { ApiOptions } from "../api/api.ts";
import type { AgentParts } from "../parts.ts";
import type { AgentOptions } from "../wiring/options.ts";
import type { AgentSetup } from "./setup.ts";

export interface RunningAuth {
  readonly record: () => UsersRecord;
  readonly access: NonNullable<ApiOptions["access"]>;
  readonly kept: KeptRecords;
  readonly statusFields: () => AccessStatus;
  /** A record of the control store has changed. */
  readonly onRecord: NonNullable<AgentOptions["onOther"]>;
  /** Called after each event of the agent. */
  readonly follow: (state: AgentState, event: AgentEvent) => void;
  readonly close: () => Promise<void>;
}

const lookEveryMs = 3000;
/** The timeout for fetching missed audit entries from another region. */
const askMs = 2000;

export async function startAuth(setup: AgentSetup, store: AgentParts["store"]): Promise<RunningAuth> {
  const { topology, region, stateDir, secrets, log } = setup;
  const connector = setup.trust.toAgents;
  const clock = systemClock;
  const others = hostsOf(topology).filter(({ name }) => name !== region);
  const askOthers = (after: number, signal: AbortSignal) =>
    fetchEarliest(others, after, async ({ agent }) => {
      if (signal.aborted) return [];
      const client = new AgentClient({ address: agent, token: secrets.token, timeoutMs: askMs, connector });
      const leave = () => void client.close();
      signal.addEventListener("abort", leave, { once: true });
      const found = await client.audit(after).catch(() => null);
      signal.removeEventListener("abort", leave);
      await client.close();
      return found?.lines ?? [];
    });
  const copy = openCopy(join(stateDir, "audit", "audit.jsonl"), log);
  const audit = new Audit({ region, store, clock, copy, log, fetchFromPeers: askOthers });
  await audit.open();
  const file = join(stateDir, "people.json");
  const people = new Users({
    store,
    clock,
    log,
    signer: adminSignerOf(secrets),
    admin: secrets.admin,
    disk: { load: () => loadCopy(file, log), save: (text) => replaceFileAsync(file, text) },
    breakGlass: {
      isRevoked: (id) => audit.isBreakGlassRevoked(id),
      onUsed: ({ id, name, why, until }) => {
        if (audit.activeBreakGlass.some((one) => one.id === id)) return;
        const evidence = { access: id, until };
        const note = { who: name, how: "shared-token", on: region, outcome: "done", why, epoch: 0 } as const;
        void audit.note({ ...note, id: `break-glass/${id}`, act: "break-glass", evidence });
      },
    },
  });

  let state: AgentState | null = null;
  const kept = createEvidence({
    topology,
    region,
    audit,
    clock,
    isLoaded: () => state?.storeLoaded === true,
  });
  const stopping = new AbortController();
  const runtime = createRuntime({ clock, store, log }, stopping.signal);
  runtime.every("updating users and the audit log", lookEveryMs, async () => {
    kept.release();
    if (!state?.storeLoaded) return;
    await people.reconcile();
    await audit.reconcile();
  });
  return {
    access: createAccess({
      region,
      topology,
      people,
      audit,
      clock,
      state: () => state,
      signingKey: () => secrets.signingKey,
      clientSecret: () => readFileIfAny(join(secrets.directory, "login-client-secret"))?.trim() || null,
    }),
    kept,
    record: () => people.record,
    statusFields: () => accessStatusOf({ people, audit, clock }),
    onRecord(record) {
      people.hear(record);
      audit.receive(record);
      kept.receive(record);
    },
    follow(next, event) {
      if (event.kind === "record-changed" && event.record === null) kept.forget(event.key);
      for (const act of automaticActions(state, next)) void audit.note(act);
      if (next.storeLoaded && !state?.storeLoaded) audit.loaded();
      state = next;
    },
    async close() {
      stopping.abort();
      await audit.close();
      await runtime.idle();
    },
  };
}

/**
 * Returns null if there is no readable cache. Permissions then come from the control store once it responds.
 */
function loadCopy(file: string, log: Log): string | null {
  try {
    return readFileIfAny(file);
  } catch (error) {
    log("alarm", `this host's cache of users cannot be read: ${(error as Error).message}`);
    return null;
  }
}

/**
 * An agent must keep making decisions when its own disk has failed. The other regions still have the audit
 * log.
 */
function openCopy(path: string, log: Log): AuditParts["copy"] {
  try {
    return new FileAuditCopy(path);
  } catch (error) {
    const { message } = error as Error;
    log("alarm", `this region has no copy of the audit log until its agent is started again: ${message}`);
    const fail = () => Promise.reject(new Error(`${path} cannot be opened: ${message}`));
    return { last: null, append: fail, read: async () => [], readPending: () => [], savePending: fail };
  }
}
