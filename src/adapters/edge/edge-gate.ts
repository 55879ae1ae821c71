/** The port `gate`, implemented by the edge process beside a member. */
import { once } from "node:events";
import { connect } from "node:net";
import { urlOf } from "../../core/model/address.ts";
import type { MemberName } from "../../core/model/id.ts";
import { drainExtensionMaxMs, type NextPrimary, type SessionInfo } from "../../core/model/session.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import type { Gate, GateOrder, PositionReading, ReadersOrder } from "../../ports/router.ts";
import { AdminClient, type AdminResponse, type EdgeClientOptions, EdgeError } from "./admin-client.ts";
import { GateOrders, orderTimeoutMs } from "./gate-orders.ts";

/** A drain is requested in short parts, so that the last count is known when the caller gives up. */
const drainPieceMs: SpanMs = 100;
/** While this many sessions finish within `drainStallMs`, the rest only wait for their turn at the CPU, and must not be closed for that. */
const drainProgressMin = 10;
const drainStallMs: SpanMs = 500;
/** Longer than the gate's own timeout (`session-group.ts`). */
const prepareTimeoutMs: SpanMs = 20_000;
/** Longer than the gate keeps a request for positions open (`position-feed.ts`). */
const positionRequestTimeoutMs: SpanMs = 7000;

/** Requests in flight, by edge. A response lists the sessions of all members, so later callers share it, and its deadline. */
const listings = new Map<string, Promise<AdminResponse>>();

export class EdgeGate implements Gate {
  readonly #client: AdminClient;
  readonly #orders: GateOrders;
  readonly #edge: string;
  readonly #address: Address | null;

  /** `address`: where the gate listens. Without it, an edge that does not respond may always have readers. */
  constructor(options: EdgeClientOptions, address: Address | null = null) {
    this.#edge = urlOf(options.admin);
    this.#address = address;
    this.#client = new AdminClient(options);
    this.#orders = new GateOrders(this.#client, options);
  }

  /** Rejects with `EdgeError` if the edge did not answer. The order may have taken effect, and may be repeated. */
  async order(order: GateOrder): Promise<boolean> {
    const { status, body } = await this.#orders.send(order);
    if (status === 200) return true;
    if (status === 409) return false;
    throw unexpected("order", status, body);
  }

  async orderReaders(order: ReadersOrder): Promise<boolean> {
    // Readers get extra time to disconnect.
    const within = AbortSignal.timeout(order.leave ? 2 * orderTimeoutMs : orderTimeoutMs);
    try {
      const { status } = await this.#client.call("POST", "/v1/gate/readers", order, within);
      return status === 200;
    } catch (error) {
      // The main process is gone. A frozen worker outlives it with its sessions, and then still has the gate's port.
      if (isRefused((error as EdgeError).cause) && this.#address && (await isClosed(this.#address, within)))
        return true;
      throw error;
    }
  }

  async prepareMoves(member: MemberName, next: NextPrimary, signal: AbortSignal): Promise<void> {
    const within = AbortSignal.any([signal, AbortSignal.timeout(prepareTimeoutMs)]);
    await this.#client.call("POST", "/v1/gate/prepare", { member, next }, within);
  }

  async nextPositionRequest(
    member: MemberName,
    last: PositionReading | null,
    signal: AbortSignal,
  ): Promise<number | null> {
    // At 250 calls a second, `AbortSignal.timeout` would keep thousands of timers.
    const request = new AbortController();
    const abort = () => request.abort();
    const timer = setTimeout(abort, positionRequestTimeoutMs);
    signal.addEventListener("abort", abort);
    try {
      const { status, body } = await this.#client.call(
        "POST",
        "/v1/gate/position",
        { member, last },
        request.signal,
      );
      if (status !== 200) throw unexpected("WAL position", status, body);
      return (body as { readonly id: number | null }).id;
    } finally {
      clearTimeout(timer);
      signal.removeEventListener("abort", abort);
    }
  }

  /**
   * Holds an open gate, and lets sessions finish their current work until `holdAt`. Afterwards the gate stays held, whatever
   * the outcome, until an order `open` or `closed`. Orders `hold` do not end a drain.
   */
  async drain(member: MemberName, signal: AbortSignal, isUrgent = false): Promise<number> {
    let open = Number.POSITIVE_INFINITY;
    let [openAtProgress, progressAt, allowedAt] = [0, Number.NEGATIVE_INFINITY, performance.now()];
    const isAdvancing = () =>
      performance.now() < Math.min(progressAt + drainStallMs, allowedAt + drainExtensionMaxMs);
    while (open > 0 && (!signal.aborted || isAdvancing())) {
      if (!signal.aborted) allowedAt = performance.now();
      const askedAt = performance.now();
      const usualMs = drainPieceMs + orderTimeoutMs;
      const leftMs = isUrgent ? 0 : Math.round(allowedAt + drainExtensionMaxMs - askedAt);
      const piece = AbortSignal.timeout(Math.max(usualMs, leftMs));
      const answer = await this.#client.call(
        "POST",
        "/v1/gate/drain",
        { member, waitMs: drainPieceMs },
        piece,
      );
      if (answer.status !== 200) throw unexpected("drain", answer.status, answer.body);
      open = (answer.body as { readonly open: number }).open;
      openAtProgress = Math.max(openAtProgress, open);
      // A gate that queries the state of hundreds of sessions competes with them for the CPU.
      const wasBusy = askedAt + usualMs < performance.now();
      if (wasBusy || open <= openAtProgress - drainProgressMin)
        [openAtProgress, progressAt] = [open, performance.now()];
    }
    return open;
  }

  async sessions(member: MemberName, signal: AbortSignal): Promise<readonly SessionInfo[]> {
    const edge = this.#edge;
    const listing =
      listings.get(edge) ??
      this.#client.call("GET", "/v1/sessions", undefined, signal).finally(() => listings.delete(edge));
    listings.set(edge, listing);
    const { status, body } = await listing;
    const sessions = (body as Readonly<Record<MemberName, readonly SessionInfo[]>>)[member];
    if (status === 200 && sessions) return sessions;
    throw unexpected("session list request", status, body);
  }

  close(): Promise<void> {
    return this.#client.close();
  }
}

/** True only if it is certain that no process listens there. */
async function isClosed({ host, port }: Address, signal: AbortSignal): Promise<boolean> {
  const socket = connect({ host, port });
  const outcome = await once(socket, "connect", { signal }).then(() => false, isRefused);
  socket.destroy();
  return outcome;
}

function isRefused(error: unknown): boolean {
  return (error as NodeJS.ErrnoException | undefined)?.code === "ECONNREFUSED";
}

function unexpected(what: string, status: number, body: unknown): EdgeError {
  const message = `the edge answered a ${what} with status ${status}: ${JSON.stringify(body)}`;
  return new EdgeError("HOLDFAST_EDGE_ANSWER", message);
}
