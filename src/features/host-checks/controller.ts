/** The primary's agent records what its data needs, and every agent records whether its host is ready for that. */
import { isDeepStrictEqual } from "node:util";
import type { z } from "zod";
import type { AgentState } from "../../core/machine/state.ts";
import type {
  DataRequirements,
  HostCheck,
  ReadRequirements,
  RequirementsByStore,
} from "../../core/model/host-requirements.ts";
import type { HostName, MemberName, StoreName } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { StatusView } from "../../core/model/status.ts";
import { readAs } from "../../host/files/read-as.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { dataRequirements, hostCheck } from "./record.ts";

export type CheckHost = (data: RequirementsByStore) => Promise<HostCheck>;

interface Options {
  readonly state: () => Pick<AgentState, "self" | "dataStores">;
  readonly readRequirements: (member: MemberName) => Promise<ReadRequirements> | undefined;
  readonly checkHost: CheckHost;
}

export interface HostChecks {
  /** `living`: the last check of any other host may be outdated. */
  status(living: readonly HostName[]): Pick<StatusView, "requirements" | "hostChecks">;
  /** This host's last check in the control store. */
  stored(): HostCheck | undefined;
  checkNow(): void;
}

const checkEveryMs = 10_000;
/** A major upgrade or a restore starts a new epoch, whose requirements are recorded within this time. */
const epochEveryMs = 2000;
/** Reading the extensions opens a session in each database, so it may take at most a hundredth of the time. */
const readEveryMs = 60_000;
const pauseFactor = 100;

export function startHostChecks(
  runtime: Runtime,
  { state, readRequirements, checkHost }: Options,
): HostChecks {
  const { clock } = runtime;
  const requirements = sharedValues<DataRequirements>(runtime, recordKeys.requirements, dataRequirements);
  const checks = sharedValues<HostCheck>(runtime, recordKeys.hostCheck, hostCheck);
  const byStore = (): RequirementsByStore =>
    Object.fromEntries(
      Object.keys(state().dataStores).flatMap((name) => {
        const data = requirements.get(name);
        return data ? [[name, data]] : [];
      }),
    );

  const lastReads = new Map<StoreName, { readonly epoch: number; readonly nextAt: number }>();
  const recordRequirements = async (name: StoreName) => {
    const { member, lease, local } = state().dataStores[name] ?? {};
    const { phase, holder, epoch = 0 } = lease?.record ?? {};
    if (!member || holder !== member || phase !== "committed" || local?.inspection?.state !== "primary")
      return;
    const [last, startedAt] = [lastReads.get(name), clock.now()];
    if (last?.epoch === epoch && startedAt < last.nextAt) return;
    lastReads.set(name, { epoch, nextAt: startedAt + readEveryMs });
    const data = await readRequirements(member);
    const pauseMs = Math.max(readEveryMs, pauseFactor * (clock.now() - startedAt));
    if (!data) return;
    const earlier = data.isPartial ? (requirements.get(name)?.extensions ?? []) : [];
    const extensions = [...new Set([...earlier, ...data.extensions])].sort();
    if (await requirements.publish(name, { major: data.major, extensions }))
      lastReads.set(name, { epoch, nextAt: startedAt + pauseMs });
  };
  for (const name of Object.keys(state().dataStores))
    runtime.every(`recording the requirements of ${name}`, epochEveryMs, () => recordRequirements(name));
  const checking = runtime.every(
    "checking this host",
    checkEveryMs,
    async () => checks.publish(state().self, await checkHost(byStore())),
    epochEveryMs,
  );

  return {
    status: (living) => ({
      requirements: byStore(),
      hostChecks: living.flatMap((host) => checks.get(host) ?? []),
    }),
    stored: () => checks.get(state().self),
    checkNow: checking.wake,
  };
}

function sharedValues<T extends object>(
  runtime: Runtime,
  keyOf: (name: string) => string,
  schema: z.ZodType,
) {
  const records = watchRecords<T>(
    runtime,
    keyOf(""),
    (text) => readAs<T>(schema, text) ?? undefined,
    (value) => JSON.stringify({ schema: 1, ...value }),
  );
  return {
    get: (name: string) => records.seen.get(keyOf(name))?.record,
    /** Resolves with whether the control store has the value. */
    async publish(name: string, value: T): Promise<boolean> {
      const { kind } = await records.update(keyOf(name), (stored) =>
        isDeepStrictEqual(stored, value) ? "unchanged" : value,
      );
      return kind === "succeeded" || kind === "skipped";
    },
  };
}
