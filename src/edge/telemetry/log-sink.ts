/**
 * Writes log lines to a file or to standard output: buffered, in the background, and dropped if the output does not keep up.
 *
 * - The sink never blocks: a full or slow disk loses lines, which are counted, and delays no request.
 * - One write at a time, so that lines stay whole and in order.
 */
import { close, constants, fstatSync, open, openSync, write } from "node:fs";
import type { Counter } from "./metrics.ts";
import { logError } from "./process-log.ts";

const flushEveryMs = 250;
/** Some 150 lines, which make a write worth its cost. */
const flushThresholdBytes = 64 * 1024;
const initialBufferBytes = 2 * flushThresholdBytes;
const mode = 0o640;
/** Non-blocking, because a thread that waits for a pipe without a reader would keep the process from exiting. */
const { O_APPEND, O_CREAT, O_NONBLOCK, O_WRONLY } = constants;
const flags = O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK;
const stdout = 1;

export interface LineSinkOptions {
  /** Path of the file; `-`: standard output. */
  readonly file: string;
  /** The size of the buffer. A larger buffer survives a longer stall without losing lines, but uses more memory. */
  readonly bufferMaxBytes: number;
}

/** A destination for log lines that never blocks. */
export interface LineSink {
  /** `text` is one or more whole lines. */
  push(text: string, lines?: number): void;
}

export class LogSink implements LineSink {
  readonly #options: LineSinkOptions;
  readonly #dropped: Counter;
  readonly #flusher: NodeJS.Timeout;
  #fd: number;
  /** Lines are copied into this buffer at once, because every garbage collection would move pending strings. */
  #buffer: Buffer = Buffer.allocUnsafeSlow(initialBufferBytes);
  #bufferedBytes = 0;
  #bufferedLines = 0;
  /** The buffer of the last write, reused once the next write begins. */
  #spare: Buffer | null = null;
  /** The write in progress. Its lines count as lost if it fails. */
  #writing: { readonly bytes: Buffer; readonly lines: number } | null = null;
  #isFailing = false;
  #whenIdle: (() => void) | null = null;

  /** Throws if the file cannot be opened. */
  constructor(options: LineSinkOptions, dropped: Counter) {
    this.#options = options;
    this.#dropped = dropped;
    this.#fd = options.file === "-" ? openStdout() : openSync(options.file, flags, mode);
    this.#flusher = setInterval(() => this.#flush(), flushEveryMs);
    this.#flusher.unref();
  }

  push(text: string, lines = 1): void {
    const usedBytes = this.#bufferedBytes + (this.#writing?.bytes.length ?? 0);
    if (this.#options.bufferMaxBytes < usedBytes + text.length) {
      this.#dropped.add(lines);
      return;
    }
    const needed = this.#bufferedBytes + text.length;
    if (this.#buffer.length < needed) {
      const larger = Buffer.allocUnsafeSlow(2 * needed);
      this.#buffer.copy(larger, 0, 0, this.#bufferedBytes);
      this.#buffer = larger;
    }
    this.#bufferedBytes += this.#buffer.write(text, this.#bufferedBytes, "latin1");
    this.#bufferedLines += lines;
    if (flushThresholdBytes <= this.#bufferedBytes) this.#flush();
  }

  /** Opens the file again after a log rotation. */
  reopen(): Promise<void> {
    if (this.#options.file === "-") return Promise.resolve();
    return new Promise((resolve) => {
      open(this.#options.file, flags, mode, (error, fd) => {
        if (error)
          logError(
            `cannot reopen ${this.#options.file}, so lines still go to the old file: ${error.message}`,
          );
        else this.#afterWrite(() => this.#replace(fd));
        resolve();
      });
    });
  }

  /** Writes the buffered lines, within `timeoutMs`. */
  async end(timeoutMs: number): Promise<void> {
    clearInterval(this.#flusher);
    const deadline = new Promise<void>((resolve) => setTimeout(resolve, timeoutMs).unref());
    const written = new Promise<void>((resolve) => this.#writeAll(resolve));
    await Promise.race([deadline, written]);
    if (this.#fd !== stdout) close(this.#fd, () => undefined);
  }

  #writeAll(done: () => void): void {
    this.#flush();
    if (this.#writing === null) done();
    else this.#afterWrite(() => this.#writeAll(done));
  }

  #afterWrite(callback: () => void): void {
    if (this.#writing === null) {
      callback();
      return;
    }
    const before = this.#whenIdle;
    this.#whenIdle = () => {
      before?.();
      callback();
    };
  }

  #replace(fd: number): void {
    close(this.#fd, () => undefined);
    this.#fd = fd;
  }

  #flush(): void {
    if (this.#writing !== null || this.#bufferedLines === 0) return;
    const full = this.#buffer;
    this.#writing = { bytes: full.subarray(0, this.#bufferedBytes), lines: this.#bufferedLines };
    this.#buffer = this.#spare ?? Buffer.allocUnsafeSlow(initialBufferBytes);
    // Release a buffer that has grown during a stall.
    this.#spare = full.length === initialBufferBytes ? full : null;
    this.#bufferedBytes = 0;
    this.#bufferedLines = 0;
    this.#write(this.#writing.bytes, this.#writing.lines);
  }

  #write(bytes: Buffer, lines: number): void {
    write(this.#fd, bytes, (error, written) => {
      if (error?.code === "EAGAIN") {
        setTimeout(() => this.#write(bytes, lines), flushEveryMs).unref();
        return;
      }
      if (error) this.#failed(error, lines);
      else if (written < bytes.length) {
        this.#write(bytes.subarray(written), lines);
        return;
      } else this.#isFailing = false;
      this.#writing = null;
      const callback = this.#whenIdle;
      this.#whenIdle = null;
      callback?.();
    });
  }

  #failed(error: Error, lines: number): void {
    this.#dropped.add(lines);
    if (!this.#isFailing)
      logError(`cannot write to ${this.#options.file}, so lines are lost and counted: ${error.message}`);
    this.#isFailing = true;
  }
}

/** Opens a pipe a second time, because other code writes to the first descriptor and expects it to block. */
function openStdout(): number {
  return fstatSync(stdout).isFIFO() ? openSync(`/dev/fd/${stdout}`, O_WRONLY | O_NONBLOCK) : stdout;
}
