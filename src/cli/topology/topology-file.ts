/** Loads and compiles a topology file, or prints its problems. */
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Problem, SourceSpan } from "../../core/config/decoding/problem.ts";
import { textMax } from "../../core/config/decoding/read.ts";
import { compileTopology } from "../../core/config/spec.ts";
import type { Topology } from "../../core/model/topology.ts";
import { digest } from "../../host/digest.ts";
import { readBounded } from "../../host/files/bounded-file.ts";
import { decodeText } from "../../host/files/text-file.ts";
import { packageDirectory } from "../../host/program-file.ts";
import { exit, fail } from "../exit.ts";
import { frameProblem } from "../output/frame.ts";
import { paintFor } from "../output/paint.ts";
import { printJson } from "../output/print.ts";
import { certificateWarnings } from "./certificate-warnings.ts";
import { type TableSize, tableSizeWarnings } from "./table-size.ts";
import { zoneFileWarnings } from "./zone-file-warnings.ts";

/** Default topology file of all commands. */
export const defaultFile = "holdfast.yaml";
/** The fallback on a Holdfast host, if the current directory has no topology file. */
export const hostFile = "/etc/holdfast/holdfast.yaml";

export type LoadedTopology =
  | {
      readonly kind: "valid";
      readonly topology: Topology;
      /** The source location of each resource, by path such as `DataStore/orders-db`. */
      readonly places: ReadonlyMap<string, SourceSpan>;
      readonly warnings: readonly Problem[];
      /** Set only with `isStrict`. */
      readonly room?: TableSize;
      readonly file: string;
      readonly text: string;
    }
  | {
      readonly kind: "invalid";
      readonly problems: readonly Problem[];
      readonly file: string;
      readonly text: string;
    }
  | (Unreadable & { readonly file: string });

export interface LoadOptions {
  /** Problems go to standard output as JSON. */
  readonly json?: boolean;
  /** Also refuses files that are valid but cannot work. For `validate` and `check`; agents must still start with such a file. */
  readonly isStrict?: boolean;
  /** The base of relative paths. Defaults to the file's directory, or the current one for standard input. */
  readonly baseDir?: string;
  /** Compiled in place of the file's content. */
  readonly text?: string | undefined;
}

/** `-` reads standard input. */
export function loadTopology(named: string, options: LoadOptions = {}): LoadedTopology {
  const file = fileFor(named);
  const displayName = file === "-" ? "<stdin>" : file;
  const read: ReadText = options.text === undefined ? readTextOf(file) : { kind: "read", text: options.text };
  if (read.kind === "unreadable") return { ...read, file: displayName };
  const { text } = read;
  const baseDir = options.baseDir ?? baseDirOf(file);
  return { ...compileTopology({ text, file: displayName, baseDir }, digest), file: displayName, text };
}

export function fileFor(named: string): string {
  if (named !== defaultFile || existsSync(named)) return named;
  return process.env.HOLDFAST_TOPOLOGY || (existsSync(hostFile) ? hostFile : named);
}

interface Unreadable {
  readonly kind: "unreadable";
  readonly because: string;
  /** The file is readable, but is not text. */
  readonly isUndecodable?: true;
}

/** UTF-16 needs two bytes per character. */
const bytesMax = 2 * textMax;

type ReadText = { readonly kind: "read"; readonly text: string } | Unreadable;

function readTextOf(file: string): ReadText {
  let bytes: Buffer;
  try {
    bytes = readBounded(file === "-" ? 0 : file, bytesMax);
  } catch (error) {
    return { kind: "unreadable", because: reason(error) };
  }
  const decoded = decodeText(bytes);
  return decoded.kind === "undecodable"
    ? { kind: "unreadable", because: decoded.because, isUndecodable: true }
    : { kind: "read", text: decoded.text };
}

/** Reads a text file other than a topology, or exits. */
export function requireText(file: string): string {
  const read = readTextOf(file);
  return read.kind === "read" ? read.text : fail(formatLoadError({ ...read, file }), exit.invalid);
}

/** The directory that relative paths in a topology file start from. */
export function baseDirOf(file: string): string {
  return file === "-" ? process.cwd() : dirname(resolve(file));
}

/** Fails with the problems of an invalid file. */
export function requireTopology(file: string, options: LoadOptions = {}) {
  const read = options.isStrict ? withStrictChecks(loadTopology(file, options)) : loadTopology(file, options);
  const isRefused = options.isStrict && read.kind === "valid" && read.warnings.some(isError);
  if (read.kind === "valid" && !isRefused) return read;
  const loaded =
    read.kind === "valid" ? { ...read, kind: "invalid" as const, problems: read.warnings } : read;
  if (!options.json) fail(formatLoadError(loaded), exit.invalid);
  const problems = loaded.kind === "invalid" ? loaded.problems : [];
  const because = loaded.kind === "unreadable" ? { because: loaded.because } : {};
  printJson({ valid: false, file: loaded.file, ...because, problems });
  fail("", exit.invalid);
}

/** Compiles a topology that has not been written to a file yet, or exits. */
export function requireValid(text: string, file: string): Topology {
  const compiled = compileTopology({ text, file, baseDir: dirname(file) }, digest);
  if (compiled.kind === "valid") return compiled.topology;
  fail(formatLoadError({ ...compiled, file, text }), exit.invalid);
}

/** Adds problems that need more than the text: the size of the routing table, certificates and zone files. */
function withStrictChecks(read: LoadedTopology): LoadedTopology {
  if (read.kind !== "valid") return read;
  const { room, warnings: sizeWarnings } = tableSizeWarnings(read, digest);
  return {
    ...read,
    room,
    warnings: [...read.warnings, ...certificateWarnings(read), ...zoneFileWarnings(read), ...sizeWarnings],
  };
}

function isError({ severity }: Problem): boolean {
  return severity === "error";
}

/** Prints warnings to standard error, in the form of problems. */
export function printWarnings({
  warnings,
  text,
}: {
  readonly warnings: readonly Problem[];
  readonly text: string;
}): void {
  const paint = paintFor(process.stderr);
  for (const warning of warnings) process.stderr.write(`${frameProblem(warning, text, paint)}\n`);
}

/** Prints warnings in one line each, for the log of a process that starts despite them. */
export function logWarnings({ warnings }: { readonly warnings: readonly Problem[] }): void {
  for (const { severity, file, line, column, message, hint } of warnings)
    process.stderr.write(`${severity}: ${file}:${line}:${column}: ${message}; ${hint}\n`);
}

/** Limits the printed problems, because the file may not be a topology at all. */
const shownMax = 100;

function formatLoadError(loaded: Exclude<LoadedTopology, { kind: "valid" }>): string {
  const paint = paintFor(process.stderr);
  if (loaded.kind === "unreadable") {
    const hint =
      loaded.file === defaultFile && loaded.because === notFoundReason
        ? `go to the directory that has it, or name another file. "holdfast init" creates one, and there are examples in ${join(packageDirectory, "examples", "topologies")}`
        : loaded.isUndecodable
          ? "open it in an editor that saves it as UTF-8, or copy it from another host"
          : loaded.because === isDirectoryReason
            ? `name a file. If several files make one topology: cat ${join(loaded.file, "*.yaml")} | holdfast COMMAND -`
            : "check the path and the permissions";
    return `${paint("red", paint("bold", "error"))}: cannot read ${loaded.file}: ${loaded.because}\n  = help: ${hint}`;
  }
  const { problems, file, text } = loaded;
  const frames = problems.slice(0, shownMax).map((problem) => frameProblem(problem, text, paint));
  if (problems.length > shownMax)
    frames.push(`... and ${problems.length - shownMax} more; --json lists all\n`);
  const count = problems.length === 1 ? "1 problem" : `${problems.length} problems`;
  return `${frames.join("\n")}\n${paint("bold", `${file} is not valid: ${count}`)}`;
}

const notFoundReason = "no such file";
const isDirectoryReason = "it is a directory, not a file";

function reason(error: unknown): string {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  if (code === "ENOENT") return notFoundReason;
  if (code === "EACCES") return "permission denied";
  if (code === "EISDIR") return isDirectoryReason;
  return error instanceof Error ? error.message : String(error);
}
