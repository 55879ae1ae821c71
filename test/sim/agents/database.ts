/** The port `Database` on the simulator's PostgreSQL, whose operations are those of the lease machine. */
import type { MemberOp } from "../../../src/core/machine/command.ts";
import type { Database, Divergence, Outcome } from "../../../src/ports/database.ts";
import type { Operations } from "../../../src/sim/operations.ts";
import { type Postgres, walBytesOfWrite } from "../../../src/sim/postgres.ts";
import type { Timeline } from "../../../src/sim/timeline.ts";

/** A call from an agent to a part of its host. */
export type Call = <T>(act: (reply: (result: T) => void) => void) => Promise<T>;

interface Options {
  readonly postgres: Postgres;
  readonly operations: Operations;
  readonly members: ReadonlyMap<string, Postgres>;
  readonly call: Call;
  readonly isAgentAlive: () => boolean;
  readonly onOperation?: () => void;
}

export function simulatedDatabase(options: Options): Database {
  const { postgres, operations, members, call, isAgentAlive } = options;
  const { disk } = postgres;
  const fail = (because: string) => call<Outcome<never>>((reply) => reply({ kind: "failed", because }));

  /** `finish`: runs on success, even if the agent has died, and may add to the outcome. */
  const operate = <T>(op: object & Pick<MemberOp, "kind">, signal: AbortSignal, finish?: () => object) =>
    call<Outcome<T>>((reply) => {
      const isWanted = () => !signal.aborted && (op.kind !== "rejoin" || isAgentAlive());
      const giveUp = () => {
        if (op.kind === "stop-in-order") postgres.kill();
        reply({ kind: "unknown", because: "no response in time" });
      };
      signal.addEventListener("abort", giveUp);
      options.onOperation?.();
      operations.perform(op as MemberOp, isWanted, (outcome) => {
        signal.removeEventListener("abort", giveUp);
        reply({ ...outcome, ...(outcome.kind === "succeeded" && finish?.()) } as Outcome<T>);
      });
    });

  const database: Partial<Database> = {
    inspect: () => call((reply) => reply(postgres.inspect())),
    initialize(request, signal) {
      if (postgres.process.alive && !request.restores) return fail("it is running");
      return operate({ ...request, kind: "initialize" }, signal, () => {
        disk.frozen = true;
        return {};
      });
    },
    rejoin(request, signal) {
      const { incarnation, timeline, position } = disk;
      return operate({ ...request, kind: "rejoin" }, signal, () => {
        const divergence = divergenceOf(
          timeline,
          position,
          members.get(request.upstream.member)?.disk.timeline,
        );
        const kept = divergence ? "rewound" : "started";
        return { how: disk.incarnation === incarnation ? kept : "seeded", divergence };
      });
    },
    follow(request, signal) {
      const { member, epoch } = request.upstream;
      const upstream = members.get(member);
      if (request.promotedAt === null && !(upstream?.isPrimary && upstream.disk.ledEpoch === epoch))
        return fail(`${member} is not the primary of epoch ${epoch}`);
      return operate({ ...request, kind: "follow" }, signal);
    },
    startSealed: (request, signal) => operate({ ...request, kind: "start-sealed" }, signal),
    seal: (request, signal) => operate({ ...request, kind: "seal" }, signal),
    promote: (request, signal) => operate({ ...request, kind: "promote" }, signal),
    setQuorum: (request, signal) => operate({ ...request, kind: "set-quorum" }, signal),
    restart: (request, signal) => operate({ ...request, kind: "restart" }, signal),
    freeze: (signal) => operate({ kind: "freeze" }, signal),
    thaw: (signal) => operate({ kind: "thaw" }, signal),
    prepareStop: (signal) => operate({ kind: "prepare-stop" }, signal),
    stopGracefully: (signal) => operate({ kind: "stop-in-order" }, signal),
    end: (signal) => operate({ kind: "end" }, signal),
  };
  return database as Database;
}

/** What a member wrote on `own` after the primary's history left it. */
function divergenceOf(own: Timeline | null, endedAt: number, primary?: Timeline | null): Divergence | null {
  if (!primary?.parent) return null;
  if (primary.parent !== own) return divergenceOf(own, endedAt, primary.parent);
  const { forkedAt } = primary;
  if (endedAt <= forkedAt) return null;
  const length = Math.floor((endedAt - forkedAt) / walBytesOfWrite);
  const transactions = Array.from({ length }, (_, xid) => ({ xid, lsn: "", committedAt: "" }));
  return { forkedAt, endedAt, keptIn: "memory", transactions };
}
