/** Reads text files that operators write, in the encodings that editors and shells save them in. */
import { HoldfastError } from "../../core/model/error-code.ts";
import { loadBounded, readBounded } from "./bounded-file.ts";

const encodingByMark: Readonly<Record<string, string>> = { fffe: "utf-16le", feff: "utf-16be" };

export type DecodedText =
  | { readonly kind: "text"; readonly text: string }
  /** `because` names a position and never quotes the file, which may hold a secret. */
  | { readonly kind: "undecodable"; readonly because: string };

/** Decodes UTF-8, or UTF-16 with the byte-order mark that PowerShell and Notepad write. It drops any such mark. */
export function decodeText(bytes: Uint8Array): DecodedText {
  const encoding = encodingByMark[Buffer.from(bytes.subarray(0, 2)).toString("hex")] ?? "utf-8";
  try {
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
    if (!text.includes("\0")) return { kind: "text", text };
    return undecodable("it contains zero bytes: a power cut has damaged it, or it must be saved as UTF-8");
  } catch {
    if (encoding !== "utf-8") return undecodable("it is damaged UTF-16 text: save it as UTF-8");
    const { line, column } = firstInvalidPosition(bytes);
    return undecodable(
      `line ${line}, column ${column} is not UTF-8: the file has another encoding, such as Windows-1252; save it as UTF-8`,
    );
  }
}

/** Throws HOLDFAST_FILE_UNREADABLE with the path and the reason. */
export function readTextFile(path: string): string {
  const text = readTextIfAny(path);
  if (text === null) throw unreadable(path, "no such file");
  return text;
}

/**
 * Returns null if the file is missing. Any other error is thrown, because an unreadable file is not a missing
 * one.
 */
export function readTextIfAny(path: string): string | null {
  try {
    return textIn(path, readBounded(path));
  } catch (error) {
    return nullIfNone(path, error);
  }
}

/** Like `readTextIfAny`, for files that are read while an agent runs, so that a slow disk does not block it. */
export async function loadTextIfAny(path: string): Promise<string | null> {
  try {
    return textIn(path, await loadBounded(path));
  } catch (error) {
    return nullIfNone(path, error);
  }
}

function textIn(path: string, bytes: Uint8Array): string {
  const decoded = decodeText(bytes);
  if (decoded.kind === "text") return decoded.text;
  throw unreadable(path, decoded.because);
}

function nullIfNone(path: string, error: unknown): null {
  if (error instanceof HoldfastError) throw error;
  if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
  throw unreadable(path, (error as Error).message, error);
}

function unreadable(path: string, because: string, cause?: unknown): HoldfastError {
  return new HoldfastError("HOLDFAST_FILE_UNREADABLE", `cannot read ${path}: ${because}`, cause);
}

function undecodable(because: string): DecodedText {
  return { kind: "undecodable", because };
}

/** Line and column, from 1, of the first bytes that are not valid UTF-8. */
function firstInvalidPosition(bytes: Uint8Array): { readonly line: number; readonly column: number } {
  const lenient = new TextDecoder("utf-8").decode(bytes);
  // If the file contains a real replacement character before that place, this reports that character instead; that is rare.
  const before = lenient.slice(0, Math.max(0, lenient.indexOf("\uFFFD"))).split("\n");
  return { line: before.length, column: (before.at(-1) as string).length + 1 };
}

/** Reads `NAME=value` as systemd's `EnvironmentFile=` does: with or without quotes, spaces around it and comments. */
export function readEnvironment(path: string): Readonly<Record<string, string>> {
  const lines = readTextFile(path).matchAll(/^[ \t]*(\w+)[ \t]*=[ \t]*(?:(["'])(.*)\2|(.*?))[ \t]*$/gm);
  return Object.fromEntries([...lines].map(([, name = "", , quoted, plain = ""]) => [name, quoted ?? plain]));
}
