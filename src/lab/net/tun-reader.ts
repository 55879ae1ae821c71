/**
 * Reads the packets of a TUN device in the event loop.
 *
 * Node's public API reads a device only in its thread pool, which wakes two threads for each packet. On two cores that CPU time
 * is taken from the processes under test. The handle of a pipe polls any descriptor, and each of its reads returns one packet.
 */

interface PipeHandle {
  /** `data` is missing after an error, and the handle then reads no more. */
  onread: (data?: ArrayBuffer) => void;
  open(fd: number): number;
  readStart(): number;
}

interface PipeBinding {
  readonly Pipe: new (type: number) => PipeHandle;
  readonly constants: { readonly SOCKET: number };
}

const { Pipe, constants } = (process as unknown as { binding(name: string): PipeBinding }).binding(
  "pipe_wrap",
);

const retryAfterMs = 50;
/** Failed reads in a row before the reader gives up: 20 s. */
const failuresMax = 400;

export function readPackets(fd: number, onPacket: (packet: Buffer) => void, onFailure: () => void): void {
  let failures = 0;
  // A device cannot be read for a moment while it is down or being moved to its namespace.
  const retry = () => (++failures < failuresMax ? setTimeout(start, retryAfterMs) : onFailure());
  function start(): void {
    // A failed handle stays open, because closing it would remove the device.
    const handle = new Pipe(constants.SOCKET);
    handle.onread = (data) => {
      if (!data) return void retry();
      failures = 0;
      onPacket(Buffer.from(data));
    };
    if (handle.open(fd) !== 0 || handle.readStart() !== 0) retry();
  }
  start();
}
