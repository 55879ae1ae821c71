/** Notifies secondaries of a changed zone until they confirm (RFC 1996). */
import { createSocket, type Socket } from "node:dgram";
import { writeNotify, writeSet } from "../../core/dns/message.ts";
import { signMessage, type TsigKey } from "../../core/dns/tsig.ts";
import { soaOf, type Zone } from "../../core/dns/zone.ts";
import type { Address } from "../../core/model/topology.ts";
import { localHost } from "../../host/network/nat.ts";
import { hmac } from "./keys.ts";

/** Retry delays. A secondary that misses every NOTIFY polls after a minute, the SOA refresh interval. */
const retryDelaysMs = [500, 1000, 2000, 4000, 8000] as const;

export class Notifier {
  /** Retry timers by destination. A NOTIFY for a newer zone replaces the pending one. */
  readonly #retryTimers = new Map<string, NodeJS.Timeout>();
  readonly #sockets = new Map<string, Socket>();
  readonly #sourceHost: string;
  #nextId = 1;

  /**
   * `sourceHost` is where the edge listens. Secondaries refuse a NOTIFY that does not come from their
   * primary.
   */
  constructor(sourceHost: string) {
    this.#sourceHost = localHost(sourceHost);
  }

  notify(zone: Zone, to: Address, key: TsigKey): void {
    const destination = `${zone.origin} ${to.host} ${to.port}`;
    this.#cancel(destination);
    const id = this.#nextId++ & 0xffff;
    const [soa = ""] = writeSet(zone.origin, soaOf(zone), false);
    const message = writeNotify(id, zone.origin, soa);
    const isIpv6 = to.host.includes(":");
    const socket = createSocket(isIpv6 ? "udp6" : "udp4");
    this.#sockets.set(destination, socket);
    socket.on("message", (bytes) => {
      if (2 <= bytes.length && bytes.readUInt16BE(0) === id) this.#cancel(destination);
    });
    const send = (tries: number): void => {
      const signed = signMessage(message, key, Math.floor(Date.now() / 1000), hmac).message;
      socket.send(Buffer.from(signed, "latin1"), to.port, to.host, () => undefined);
      const delayMs = retryDelaysMs[tries];
      const retry = () => (delayMs === undefined ? this.#cancel(destination) : send(tries + 1));
      this.#retryTimers.set(destination, setTimeout(retry, delayMs ?? 1000));
    };
    const begin = (): void => {
      socket.off("error", begin).on("error", () => undefined);
      if (this.#sockets.get(destination) === socket) send(0);
    };
    // If the address is not local, the kernel chooses the source address.
    if (this.#sourceHost.includes(":") === isIpv6)
      socket.once("error", begin).bind({ address: this.#sourceHost }, begin);
    else begin();
  }

  #cancel(destination: string): void {
    clearTimeout(this.#retryTimers.get(destination));
    this.#retryTimers.delete(destination);
    this.#sockets.get(destination)?.close();
    this.#sockets.delete(destination);
  }
}
