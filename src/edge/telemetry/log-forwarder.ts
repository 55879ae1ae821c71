/**
 * Forwards log lines to the process that writes them: buffered, sent in batches, and dropped if that process does not keep up.
 * One process writes for all, so that lines stay whole everywhere, in pipes too.
 */
import type { LineSink } from "./log-sink.ts";
import type { Counter } from "./metrics.ts";

const sendEveryMs = 250;
const flushThresholdChars = 64 * 1024;

/** Calls `sent` when the text is on its way. */
export type SendLines = (text: string, lines: number, sent: () => void) => void;

export class LogForwarder implements LineSink {
  readonly #send: SendLines;
  readonly #bufferMaxBytes: number;
  readonly #dropped: Counter;
  readonly #timer: NodeJS.Timeout;
  #buffer = "";
  #bufferedLines = 0;
  #sendingChars = 0;
  #whenIdle: (() => void) | null = null;

  constructor(send: SendLines, bufferMaxBytes: number, dropped: Counter) {
    this.#send = send;
    this.#bufferMaxBytes = bufferMaxBytes;
    this.#dropped = dropped;
    this.#timer = setInterval(() => this.#flush(), sendEveryMs);
    this.#timer.unref();
  }

  push(text: string, lines = 1): void {
    if (this.#bufferMaxBytes < this.#buffer.length + this.#sendingChars + text.length) {
      this.#dropped.add(lines);
      return;
    }
    this.#buffer += text;
    this.#bufferedLines += lines;
    if (flushThresholdChars <= this.#buffer.length) this.#flush();
  }

  /** Sends the buffered lines, within `timeoutMs`. */
  async end(timeoutMs: number): Promise<void> {
    clearInterval(this.#timer);
    const deadline = new Promise<void>((resolve) => setTimeout(resolve, timeoutMs).unref());
    const sent = new Promise<void>((resolve) => {
      this.#whenIdle = resolve;
      this.#flush();
      this.#notifyIfIdle();
    });
    await Promise.race([deadline, sent]);
  }

  #flush(): void {
    if (this.#sendingChars > 0 || this.#bufferedLines === 0) return;
    const [text, lines] = [this.#buffer, this.#bufferedLines];
    this.#buffer = "";
    this.#bufferedLines = 0;
    this.#sendingChars = text.length;
    this.#send(text, lines, () => {
      this.#sendingChars = 0;
      if (this.#whenIdle !== null) this.#flush();
      this.#notifyIfIdle();
    });
  }

  #notifyIfIdle(): void {
    if (this.#sendingChars === 0 && this.#bufferedLines === 0) this.#whenIdle?.();
  }
}
