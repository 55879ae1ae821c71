/**
 * Responds to the datagrams queued at a socket, up to 64 of them with two system calls (`recvmmsg`, `sendmmsg`).
 *
 * Node receives datagrams one by one, which costs several times as much as a precomputed response. The optional package
 * `koffi` calls the C library directly. Without it, over IPv6, and on anything but 64-bit Linux, Node does all the work.
 * - The kernel writes only into `#memory`, and never beyond a slot: every pointer in a header points into `#memory`.
 * - Only the socket's message handler calls `respondToQueued`, so the socket is open.
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { createRequire } from "node:module";

/** `message` has one character per byte. The handler returns null to send no response. */
export type DatagramHandler = (message: string, address: string) => string | null;

const slots = 64;
/** A thousand responses take a few milliseconds. The loop then yields to timers and routing tables. */
const batchesPerCallMax = 16;

/** Size of a slot. Longer queries are truncated, and thus malformed; a response has at most 1232 bytes plus a signature. */
const messageBytes = 4096;
/** `struct sockaddr_in`: family, port, four bytes of address, zeros. */
const addressBytes = 16;
/** `struct iovec`: address, length. */
const vectorBytes = 16;
/** `struct mmsghdr`: address and length of the name, address and number of vectors, control data, flags, bytes of the message. */
const headerBytes = 64;
const messageLengthAt = 56;

/** Offsets into `#memory`. Queries and responses share the socket addresses (`addresses`). */
const queries = 0;
const responses = queries + slots * messageBytes;
const addresses = responses + slots * messageBytes;
const queryVectors = addresses + slots * addressBytes;
const responseVectors = queryVectors + slots * vectorBytes;
const queryHeaders = responseVectors + slots * vectorBytes;
const responseHeaders = queryHeaders + slots * headerBytes;
const memoryBytes = responseHeaders + slots * headerBytes;

interface SystemCalls {
  /** The native address of the buffer, which never moves. */
  addressOf(memory: Uint8Array): number;
  /** Both return the number of messages, or -1 if there were none. */
  receive(socket: number, headers: number, count: number): number;
  send(socket: number, headers: number, count: number): number;
}

/** Sets up batching for this process's UDP socket on `port`. Returns null if batching is unavailable. */
export function openBatches(port: number): DatagramBatches | null {
  const isSupported = process.platform === "linux" && (process.arch === "x64" || process.arch === "arm64");
  if (!isSupported) return null;
  try {
    const socket = findSocket(port);
    return socket === null ? null : new DatagramBatches(loadCalls(), socket);
  } catch {
    // The package is not installed, or /proc is hidden.
    return null;
  }
}

export class DatagramBatches {
  readonly #calls: SystemCalls;
  readonly #socket: number;
  readonly #memory = Buffer.from(new ArrayBuffer(memoryBytes));
  readonly #uint32s = new Uint32Array(this.#memory.buffer);
  readonly #baseAddress: number;

  constructor(calls: SystemCalls, socket: number) {
    this.#calls = calls;
    this.#socket = socket;
    this.#baseAddress = calls.addressOf(this.#memory);
    for (let slot = 0; slot < slots; slot++) {
      this.#initializeSlot(slot, queries, queryVectors, queryHeaders);
      this.#initializeSlot(slot, responses, responseVectors, responseHeaders);
    }
  }

  respondToQueued(respond: DatagramHandler): void {
    for (let batch = 0; batch < batchesPerCallMax; batch++) {
      const count = this.#calls.receive(this.#socket, this.#baseAddress + queryHeaders, slots);
      if (0 < count) this.#send(this.#respondToBatch(count, respond));
      if (count < slots) return;
    }
  }

  /** Returns the number of responses, because some queries get none. */
  #respondToBatch(count: number, respond: DatagramHandler): number {
    const memory = this.#memory;
    let responseCount = 0;
    for (let slot = 0; slot < count; slot++) {
      const query = queries + slot * messageBytes;
      const length = this.#uint32s[(queryHeaders + slot * headerBytes + messageLengthAt) >> 2] as number;
      const addressAt = addresses + slot * addressBytes;
      const address = `${memory[addressAt + 4]}.${memory[addressAt + 5]}.${memory[addressAt + 6]}.${memory[addressAt + 7]}`;
      const response = respond(memory.toString("latin1", query, query + length), address);
      if (response === null || messageBytes < response.length) continue;
      memory.write(response, responses + responseCount * messageBytes, "latin1");
      this.#uint32s[(responseVectors + responseCount * vectorBytes + 8) >> 2] = response.length;
      // The socket addresses of earlier slots are no longer needed.
      if (responseCount < slot)
        memory.copyWithin(addresses + responseCount * addressBytes, addressAt, addressAt + addressBytes);
      responseCount++;
    }
    return responseCount;
  }

  #send(count: number): void {
    for (let slot = 0; slot < count;) {
      const headers = this.#baseAddress + responseHeaders + slot * headerBytes;
      // Skip a datagram that cannot be sent: clients retry their queries.
      slot += Math.max(1, this.#calls.send(this.#socket, headers, count - slot));
    }
  }

  #initializeSlot(slot: number, messages: number, vectors: number, headers: number): void {
    const put = (value: number, at: number) => this.#memory.writeBigUInt64LE(BigInt(value), at);
    const [vector, header] = [vectors + slot * vectorBytes, headers + slot * headerBytes];
    put(this.#baseAddress + messages + slot * messageBytes, vector);
    put(messageBytes, vector + 8);
    put(this.#baseAddress + addresses + slot * addressBytes, header);
    put(addressBytes, header + 8);
    put(this.#baseAddress + vector, header + 16);
    put(1, header + 24);
  }
}

interface Koffi {
  load(library: null): { func(declaration: string): (...values: readonly unknown[]) => number };
}

const doNotWait = 0x40;

function loadCalls(): SystemCalls {
  const library = (createRequire(import.meta.url)("koffi") as Koffi).load(null);
  const copy = library.func("uint64_t memcpy(void *to, const void *from, size_t bytes)");
  const receive = library.func(
    "int recvmmsg(int socket, uint64_t headers, uint32_t count, int flags, void *span)",
  );
  const send = library.func("int sendmmsg(int socket, uint64_t headers, uint32_t count, int flags)");
  return {
    // A `memcpy` of zero bytes returns the address of its destination.
    addressOf: (memory) => Number(copy(memory, memory, 0)),
    receive: (socket, headers, count) => receive(socket, headers, count, doNotWait, null),
    send: (socket, headers, count) => send(socket, headers, count, doNotWait),
  };
}

/** Finds a UDP socket's file descriptor through /proc, because Node does not expose it. */
function findSocket(port: number): number | null {
  const hexadecimal = `:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const sockets = readFileSync("/proc/self/net/udp", "utf8")
    .split("\n")
    .map((line) => line.trim().split(/\s+/))
    .filter(([, local]) => local?.endsWith(hexadecimal))
    .map((fields) => `socket:[${fields[9]}]`);
  const found = readdirSync("/proc/self/fd").filter((descriptor) => {
    try {
      return sockets.includes(readlinkSync(`/proc/self/fd/${descriptor}`));
    } catch {
      // The descriptor of the directory itself is closed by now.
      return false;
    }
  });
  return found.length === 1 ? Number(found[0]) : null;
}
