/** DNS queries over UDP: at most one response per datagram. */
import { createSocket, type Socket } from "node:dgram";
import { type LookupOneOptions, lookup } from "node:dns";
import { isIP } from "node:net";
import type { Address } from "../../core/model/topology.ts";
import { localHost } from "../../host/network/nat.ts";
import { ListenError } from "../listen.ts";
import { type DatagramBatches, type DatagramHandler, openBatches } from "./datagram-batches.ts";

/** Receive buffer for the queries that arrive while a table is compiled: 20 ms at 100,000 queries a second. */
const bufferBytes = 2 * 1024 * 1024;

export function listenForDatagrams(at: Address, respond: DatagramHandler): Promise<Socket> {
  const host = localHost(at.host);
  const type = host.includes(":") ? "udp6" : "udp4";
  const socket = createSocket({ type, lookup: lookUpNames });
  let batches: DatagramBatches | null = null;
  socket.on("message", (bytes, { port, address }) => {
    const response = respond(bytes.toString("latin1"), address);
    if (response !== null && port !== 0) socket.send(Buffer.from(response, "latin1"), port, address);
    batches?.respondToQueued(respond);
  });
  return new Promise((resolve, reject) => {
    const fail = (error: Error) =>
      reject(new ListenError(`cannot listen on UDP ${at.host}:${at.port} for DNS: ${error.message}`));
    socket.once("error", fail);
    socket.bind({ address: host, port: at.port }, () => {
      socket.off("error", fail);
      // The client is gone, or the queue is full. Clients retry their queries.
      socket.on("error", () => undefined);
      try {
        socket.setRecvBufferSize(bufferBytes);
      } catch {
        // The system allows less, and has set its maximum.
      }
      if (type === "udp4") batches = openBatches(socket.address().port);
      resolve(socket);
    });
  });
}

/** Skips the lookup for IP addresses, to which every response goes, because it costs a turn of the event loop each time. */
function lookUpNames(
  host: string,
  options: LookupOneOptions,
  callback: (error: NodeJS.ErrnoException | null, address: string, family: number) => void,
): void {
  const family = isIP(host);
  if (family === 0) lookup(host, options, callback);
  else callback(null, host, family);
}
