/**
 * Writes lines in the background. `process.stderr.write` to a pipe is synchronous, so a reader that stands still would block the
 * whole process.
 */
import { write } from "node:fs";

/** Writes one chunk and then calls `done`, even after a failure. */
export type Send = (chunk: string, done: () => void) => void;

export const toStdout = sendTo(1, () => process.stdout);
export const toStderr = sendTo(2, () => process.stderr);

export interface Lines {
  /** Drops the line if too many wait. `line` gets the number of lines that were dropped before it. */
  writeLine(line: (dropped: number) => string): void;
  /** Waits until all lines are written, for `timeoutMs` at most. */
  flush(timeoutMs: number): Promise<void>;
}

/** The most lines that may wait. */
const waitingMax = 1_000;
/** The retry delay for a full pipe. With a 64 KiB pipe, it allows 3 MB of log per second. */
const tryAgainMs = 20;

export function linesTo(send: Send): Lines {
  let waiting: string[] = [];
  let isWriting = false;
  let dropped = 0;
  const idle: (() => void)[] = [];
  const next = () => {
    isWriting = waiting.length > 0;
    if (isWriting) {
      const chunk = waiting.join("");
      waiting = [];
      send(chunk, next);
    } else for (const each of idle.splice(0)) each();
  };
  return {
    writeLine(line) {
      if (waitingMax <= waiting.length) {
        dropped += 1;
        return;
      }
      waiting.push(`${line(dropped)}\n`);
      dropped = 0;
      if (!isWriting) next();
    },
    flush(timeoutMs) {
      if (!isWriting) return Promise.resolve();
      return new Promise((resolve) => {
        const timer = setTimeout(resolve, timeoutMs);
        idle.push(() => {
          clearTimeout(timer);
          resolve();
        });
      });
    },
  };
}

/**
 * One chunk at a time, also of several writers, so that no line lands within another.
 *
 * The descriptor must not block: a thread that hangs in a write keeps `process.exit` from ending the process. A full pipe then takes a
 * part of a chunk, or refuses it for now.
 */
function sendTo(fd: number, stream: () => object): Send {
  const queue: { rest: Buffer; readonly done: () => void }[] = [];
  const next = () => {
    const [first] = queue;
    if (first === undefined) return;
    // Each time, since a child that inherits it makes it block again.
    (stream() as { readonly _handle?: Blockable | null })._handle?.setBlocking?.(false);
    write(fd, first.rest, (error, written) => {
      if (error?.code === "EAGAIN") return void setTimeout(next, tryAgainMs);
      first.rest = first.rest.subarray(written);
      if (error === null && first.rest.length > 0) return next();
      // `done` may enqueue the next chunk, so call it while this one is still in the queue.
      first.done();
      queue.shift();
      next();
    });
  };
  return (chunk, done) => {
    queue.push({ rest: Buffer.from(chunk), done });
    if (queue.length === 1) next();
  };
}

/** The internal handle of Node's standard streams, for pipes, sockets and terminals. */
interface Blockable {
  setBlocking?(isBlocking: boolean): void;
}
