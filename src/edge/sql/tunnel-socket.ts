/**
 * Presents a tunnel that is still being opened as a stream, because SQL sessions need their socket at once.
 *
 * The end of a tunnel is always reported as a broken connection. A session takes an orderly close as proof that it has received all
 * that the gate sent (OLDGATE-1), and a relay that dies also causes an orderly close. A close within TLS comes from the gate itself,
 * and is reported as an orderly close.
 */
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { SpanMs } from "../../core/model/time.ts";

/** Time for the session to read the gate's last message. */
const lingerMs: SpanMs = 50;

/** Returns the first of two connected streams. It emits `connect` when the tunnel is open; earlier writes wait. */
export function overTunnel<T extends Duplex>(
  [sessionEnd, tunnelEnd]: readonly [T, T],
  opening: Promise<Socket>,
): T {
  const abort = () => void sessionEnd.destroy();
  sessionEnd.on("error", abort);
  tunnelEnd.on("error", abort);
  opening.then((tunnel) => {
    if (sessionEnd.destroyed) return void tunnel.destroy();
    tunnel.on("close", () => setTimeout(abort, lingerMs));
    sessionEnd.on("close", () => (sessionEnd.writableFinished ? tunnel.destroySoon() : tunnel.destroy()));
    tunnelEnd.pipe(tunnel).pipe(tunnelEnd, { end: false });
    sessionEnd.emit("connect");
  }, abort);
  return sessionEnd;
}
