/** The gates in one worker. The main process opens them and passes on their orders (`shared-gate.ts`). */
import type { MemberName } from "../../core/model/id.ts";
import type { LiveTrust } from "../../host/trust/live-trust.ts";
import type { SignalOutcome } from "../sql/gate/backend-signals.ts";
import { MemberGate } from "../sql/gate/gate.ts";
import type { GateSiblings } from "../sql/gate/gate-control.ts";
import type { SqlTls } from "../sql/protocol/sql-tls.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import type { FromWorker, ToGates } from "./worker-messages.ts";

type AskMainProcess = <Reply>(message: (id: number) => FromWorker) => Promise<Reply | null>;

export class WorkerGates {
  readonly byMember = new Map<MemberName, MemberGate>();
  onReadOnly: MemberGate["onReadOnly"] = null;
  readonly #metrics: Metrics;
  readonly #tls: SqlTls | null;
  readonly #trust: LiveTrust;
  readonly #send: (message: FromWorker) => void;
  readonly #ask: AskMainProcess;

  constructor(
    metrics: Metrics,
    tls: SqlTls | null,
    trust: LiveTrust,
    send: (message: FromWorker) => void,
    ask: AskMainProcess,
  ) {
    this.#metrics = metrics;
    this.#tls = tls;
    this.#trust = trust;
    this.#send = send;
    this.#ask = ask;
  }

  /** An order takes effect during this call, so orders keep their sequence. */
  async handleMessage(message: ToGates): Promise<void> {
    switch (message.kind) {
      case "gate-add": {
        const { config, orders } = message;
        const gate = new MemberGate(
          config,
          this.#metrics,
          this.#tls,
          this.#trust,
          this.#siblings(config.member),
        );
        gate.onReadOnly = this.onReadOnly;
        gate.restore(orders);
        this.byMember.set(config.member, gate);
        return;
      }
      case "gate-call": {
        const { id, member, method, args } = message;
        const gate = this.byMember.get(member);
        if (method === "close") this.byMember.delete(member);
        const value: unknown = gate && (await Reflect.apply(gate[method], gate, args));
        if (id !== null) this.#send({ kind: "result", id, value });
        return;
      }
      default:
        return message satisfies never;
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.byMember.values()].map((gate) => gate.close()));
  }

  #siblings(member: MemberName): GateSiblings {
    return {
      share: (update) => this.#send({ kind: "gate-update", member, update }),
      redirect: (request) => this.#ask((id) => ({ kind: "find-session", id, member, request })),
      announceSignal: async (signal) =>
        (await this.#ask<SignalOutcome>((id) => ({ kind: "announce-signal", id, member, signal }))) ??
        "unheard",
      readPosition: () => this.#ask((id) => ({ kind: "read-position", id, member })),
    };
  }
}
