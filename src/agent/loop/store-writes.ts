/** Writes of an agent to the control store: records and signed routing tables, with the outcomes as events. */
import type { Command } from "../../core/machine/command.ts";
import type { AgentEventBody } from "../../core/machine/event.ts";
import type { Revision } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { CasOutcome } from "../../ports/store.ts";
import type { AgentParts } from "../parts.ts";
import { decodeRecord } from "../store/decode.ts";
import { encodeTable, tableSizeProblem } from "../store/table-text.ts";

type StoreWrite = Extract<Command, { kind: "write" | "publish" }>;

/**
 * `stopping` aborts when the agent stops. `onReplaced` is called if the control store's history differs from
 * the one that this agent knows, because a backup was restored while it ran.
 */
export function createStoreWrites(
  parts: AgentParts,
  tell: (event: AgentEventBody) => void,
  stopping: AbortSignal,
  onReplaced: () => void,
) {
  /** Why the newest table is not in the control store, or an empty string if it is. */
  let unpublished = "";

  /** The latest revision that a write of this agent has expected. */
  let latest: Revision = 0;

  const calls = new Set<AbortController>();
  stopping.addEventListener("abort", () => {
    for (const call of calls) call.abort(stopping.reason);
  });

  const swap = async ({ expect, timeoutMs }: StoreWrite, key: string, value: string, orValue?: string) => {
    latest = Math.max(latest, expect);
    // Other writes may raise `latest` before the response arrives.
    const before = latest;
    // Not `clock.timeout`, whose timer cannot be cancelled, and would wake the agent once more for each write.
    const call = new AbortController();
    const cancel = parts.clock.after(timeoutMs, () =>
      call.abort(new DOMException("the write timed out", "TimeoutError")),
    );
    calls.add(call);
    const outcome = await parts.store.compareAndSwap(key, expect, value, call.signal, orValue).finally(() => {
      cancel();
      calls.delete(call);
    });
    // An older copy of the store may lack the record. Then no conflict shows its revision, but the next write does.
    if (outcome.kind === "succeeded" && outcome.revision <= before) onReplaced();
    return outcome;
  };

  const reply = ({ id, expect }: StoreWrite, outcome: CasOutcome) => {
    if (outcome.kind === "conflict") {
      const { current } = outcome;
      // Revisions only rise, and this agent had seen `expect` before it asked.
      if (current && current.revision < expect) return onReplaced();
      // The machine first gets the record that caused the conflict.
      if (current) {
        const record = decodeRecord(current.key, current.value);
        if (record.kind === "decoded")
          tell({
            kind: "record-changed",
            key: current.key,
            revision: current.revision,
            record: record.record,
          });
      }
    }
    tell({
      kind: "write-replied",
      id,
      outcome:
        outcome.kind === "conflict"
          ? { kind: "conflict", revision: outcome.current?.revision ?? 0 }
          : outcome,
    });
  };

  const publish = async (command: Extract<Command, { kind: "publish" }>) => {
    const text = encodeTable(parts.sign(command.table));
    const tooLarge = tableSizeProblem(text);
    const outcome: CasOutcome =
      tooLarge === null
        ? await swap(command, recordKeys.routing, text)
        : { kind: "unknown", because: tooLarge, lasting: true };
    sayPublished(outcome);
    reply(command, outcome);
  };

  /** Logs a problem once, although the machine tries again until the table is published. */
  const sayPublished = (outcome: CasOutcome) => {
    if (outcome.kind === "conflict") return;
    const problem = outcome.kind === "unknown" ? outcome.because : "";
    if (problem === unpublished) return;
    unpublished = problem;
    if (problem === "") parts.log("info", "the newest routing table is published again");
    else
      parts.log(
        "warning",
        `the newest routing table cannot be published, so edges keep an older one or none: ${problem}`,
      );
  };

  return { swap, reply, publish };
}
