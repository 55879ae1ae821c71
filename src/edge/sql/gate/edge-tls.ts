/** Accepts TLS connections from the edges of other regions at a gate, and verifies their certificates. */
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { TlsAcceptor } from "../../../host/trust/accept-tls.ts";
import type { LiveTrust } from "../../../host/trust/live-trust.ts";
import { identityMismatch, peerOf } from "../../../host/trust/peer.ts";
import { reset } from "../../clients/reset.ts";
import { handshakeIn, retiredCaGraceMs } from "../gate-dialer.ts";
import { shareReadBuffer } from "../protocol/tls-reads.ts";
import { closeGracefully, fatal } from "../session-end.ts";

/** Limit on concurrent handshakes, each of up to 10 s. Further connections are reset and retried, so a lower limit slows down bursts. */
const handshakesMax = 1000;

export class EdgeTls {
  readonly #trust: LiveTrust;
  readonly #onEdge: (client: TLSSocket, tcpSocket: Socket) => void;
  readonly #onCaRetired: (clients: ReadonlySet<Socket>) => void;
  readonly #handshakesMax: number;
  /** The TCP connections whose handshake is in progress, by peer address. */
  readonly #handshakes = new Map<string, Socket>();
  readonly #unsubscribe: () => void;
  #acceptor: TlsAcceptor | null = null;

  /** `onCaRetired`: these connections will be closed soon, because their CA was retired (GATETLS-4). */
  constructor(
    trust: LiveTrust,
    onEdge: (client: TLSSocket, tcpSocket: Socket) => void,
    onCaRetired: (clients: ReadonlySet<Socket>) => void = () => undefined,
    concurrentMax = handshakesMax,
  ) {
    this.#trust = trust;
    this.#onEdge = onEdge;
    this.#onCaRetired = onCaRetired;
    this.#handshakesMax = concurrentMax;
    this.#updateAcceptor();
    this.#unsubscribe = trust.onChange(() => this.#updateAcceptor());
  }

  /**
   * Takes over a connection that began with `firstBytes`. Returns false if that is not an edge's TLS greeting, or this gate has
   * no certificate.
   */
  tryAccept(socket: Socket, firstBytes: Buffer): boolean {
    const handshake = handshakeIn(firstBytes);
    if (handshake === null || this.#acceptor === null) return false;
    if (this.#handshakesMax <= this.#handshakes.size) {
      reset(socket);
      return true;
    }
    socket.pause().removeAllListeners("data");
    const peerAddress = peerAddressOf(socket);
    this.#handshakes.set(peerAddress, socket);
    socket.once("close", () => {
      if (this.#handshakes.get(peerAddress) === socket) this.#handshakes.delete(peerAddress);
    });
    this.#acceptor.accept(socket, handshake.length > 0 ? handshake : null);
    return true;
  }

  /** Resets the connections whose handshake is in progress. */
  close(): void {
    this.#unsubscribe();
    for (const tcpSocket of this.#handshakes.values()) reset(tcpSocket);
  }

  #updateAcceptor(): void {
    const { credentials } = this.#trust;
    if (credentials === null) this.#acceptor = null;
    else if (this.#acceptor === null)
      this.#acceptor = new TlsAcceptor(credentials, (client) => this.#verify(client));
    else this.#closeAfterGracePeriod(this.#acceptor.replace(credentials));
  }

  /** GATETLS-4. Gives the sessions on connections of a retired CA time to move. */
  #closeAfterGracePeriod(clients: readonly TLSSocket[]): void {
    if (clients.length === 0) return;
    this.#onCaRetired(new Set(clients));
    const end = () => {
      for (const client of clients) client.destroy();
    };
    setTimeout(end, retiredCaGraceMs).unref();
  }

  #verify(client: TLSSocket): void {
    const peerAddress = peerAddressOf(client);
    const tcpSocket = this.#handshakes.get(peerAddress) ?? client;
    this.#handshakes.delete(peerAddress);
    const peer = peerOf(client);
    const topology = this.#trust.credentials?.identity.topology ?? "";
    const refusal =
      peer.kind === "refused" ? peer.because : identityMismatch(peer.identity, { topology, roles: ["edge"] });
    if (refusal === "") return this.#onEdge(shareReadBuffer(client), tcpSocket);
    client.on("error", () => undefined);
    client.write(
      fatal(`this gate refuses the connecting process: ${refusal}`, "See: holdfast security tls.", "28000"),
    );
    closeGracefully(client);
  }
}

function peerAddressOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
