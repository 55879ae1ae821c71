/** Identifies a session at a gate: by its client's origin for session lists, and by its cancel keys for cancel requests. */
import type { Socket } from "node:net";
import type { SessionInfo } from "../../../core/model/session.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { addressOf, type ClientOrigin } from "../protocol/startup-packet.ts";

export class SessionIdentity {
  readonly #connectedAt = monotonicNow();
  /** The client's origin, taken from the startup packet, or else from the connection. */
  origin: ClientOrigin;
  /** The body of the backend's BackendKeyData, or null before the login. */
  backendKey: Buffer | null = null;
  /** The cancel key that the client has, in hexadecimal, if this session replaces another one; otherwise null. */
  clientCancelKey: string | null = null;
  application = "";
  isReplication = false;
  runsSql = true;
  onlyReads = false;
  isSuperuser = false;

  constructor(client: Socket) {
    this.origin = { address: addressOf(client), region: null };
  }

  /** The host of the client's edge, or null if unknown. */
  get hostName(): string | null {
    return this.origin.hostName ?? this.origin.region;
  }

  /** The backend's process ID, or null before the login. */
  get processId(): number | null {
    return this.backendKey?.readUInt32BE(0) ?? null;
  }

  /** The process ID that the client received at its login, if the session has another one now; otherwise -1. */
  get outdatedProcessId(): number {
    const atLogin = Number.parseInt(this.clientCancelKey?.slice(0, 8) ?? "", 16);
    return 0 < atLogin && atLogin !== this.processId ? atLogin : -1;
  }

  summary(busy: boolean): SessionInfo {
    const forMs = Math.round(monotonicNow() - this.#connectedAt);
    const backendPid = this.processId;
    // PostgreSQL also keeps only printable ASCII, and 63 bytes.
    const application = this.application.slice(0, 63).replace(/[^ -~]/g, "?");
    return { ...this.origin, backendPid, busy, forMs, ...(application !== "" && { application }) };
  }

  /** Returns the CancelRequest with the current backend's key, or null if its hexadecimal `requestedKey` names another session. */
  redirectCancel(request: Buffer, requestedKey: string): Buffer | null {
    const { backendKey, clientCancelKey } = this;
    if (backendKey === null || (clientCancelKey ?? backendKey.toString("hex")) !== requestedKey) return null;
    const redirected = Buffer.concat([request.subarray(0, 8), backendKey]);
    redirected.writeUInt32BE(redirected.length, 0);
    return redirected;
  }
}
