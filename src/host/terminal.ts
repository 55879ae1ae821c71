/**
 * Guards everything that a command writes, so that no text can move the cursor, change colours or set a terminal's title.
 *
 * The guard replaces `write` of standard output and error, so a new command is safe without knowing of it. It lets only those escape
 * sequences pass that `ownSequences` has marked with this process's random number. It cannot tell a user's line feed from a command's:
 * `terminalText` removes those.
 */
import { Writable } from "node:stream";

type Stream = NodeJS.WritableStream & { readonly isTTY?: boolean; readonly columns?: number };

/** Parameters of an escape sequence, so that a marked sequence has no width either. */
const mark = Array.from(crypto.getRandomValues(new Uint16Array(4)), (number) => `${number % 10_000};`).join(
  "",
);
const sequenceStart = "\u001b[";
/** JSON and YAML never contain these, so data that goes to a pipe stays as it is. */
const unsafeInPipe = /(?![\t\n]|\r\n)(?=\p{Cc})[^\u007f-\u009f]/gu;
/** The two joiners stay, because emoji and Persian words need them. */
const unsafeOnTerminal = /(?![\t\n]|\r\n|\u200c|\u200d)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

const unguardedWrites = new WeakMap<Stream, Stream["write"]>();

export function guardOutput(stream: Stream): void {
  const write = stream.write.bind(stream);
  unguardedWrites.set(stream, write);
  const unsafe = stream.isTTY ? unsafeOnTerminal : unsafeInPipe;
  const guarded = (text: string) =>
    text
      .split(sequenceStart + mark)
      .map((part) => part.replace(unsafe, escapeOf))
      .join(sequenceStart);
  stream.write = (chunk: string | Uint8Array, ...rest: unknown[]): boolean =>
    Reflect.apply(write, stream, [typeof chunk === "string" ? guarded(chunk) : chunk, ...rest]);
}

/** In a JSON string, the escape means the same as the character. */
function escapeOf(character: string): string {
  return character.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** Lets the escape sequences of `text` pass the guard of `stream`. `text` must be a constant of ours. */
export function ownSequences(text: string, stream: Stream): string {
  return unguardedWrites.has(stream) ? text.replaceAll(sequenceStart, sequenceStart + mark) : text;
}

export const clearScreen = "\u001b[2J\u001b[H";
export const hideCursor = "\u001b[?25l";
export const showCursor = "\u001b[?25h";

/** The output for `readline`, which moves the cursor itself. Pass a question through `terminalText`. */
export function forLineEditor(stream: Stream): Stream {
  const write = unguardedWrites.get(stream);
  if (write === undefined) return stream;
  const editor = new Writable({
    write(chunk: Buffer, _encoding, done) {
      write(chunk);
      done();
    },
  });
  return Object.assign(editor, { isTTY: stream.isTTY ?? false, columns: stream.columns ?? 80 });
}
