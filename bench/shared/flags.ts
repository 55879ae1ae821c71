/** Parses the flags of a benchmark. `--help` prints the opening comment of its file. */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { type ParseArgsConfig, parseArgs } from "node:util";

type Options = NonNullable<ParseArgsConfig["options"]>;
type Values<T extends Options> = ReturnType<typeof parseArgs<{ options: T }>>["values"];

/** `url`: the benchmark's own file. Exits with 0 after `--help`, and with 2 on an invalid flag. */
export function benchFlags<const T extends Options>(url: string, options: T): Values<T> {
  if (process.argv.slice(2).some((flag) => flag === "--help" || flag === "-h")) {
    console.log(helpOf(readFileSync(fileURLToPath(url), "utf8"), options));
    process.exit(0);
  }
  try {
    return parseArgs({ options }).values as Values<T>;
  } catch (error) {
    return refuse(error instanceof Error ? error.message : String(error));
  }
}

/** Parses an integer of at least `from`. */
export function numberFlag(flag: string, text: string, from = 1): number {
  const value = Number(text);
  if (text.trim() !== "" && Number.isInteger(value) && value >= from) return value;
  return refuse(`--${flag} takes a whole number from ${from}, not "${text}"`);
}

export function refuse(why: string): never {
  console.error(`${why}\nAdd --help to see the flags of this benchmark.`);
  process.exit(2);
}

function helpOf(source: string, options: Options): string {
  const opening = /^\/\*\*([\s\S]*?)\*\//.exec(source)?.[1] ?? "";
  const text = opening
    .split("\n")
    .map((line) => line.replace(/^ \* ?/, "").trimEnd())
    .join("\n")
    .trim();
  const flags = Object.entries(options).map(([name, { type, default: value }]) => {
    const flag = `  --${name}${type === "string" ? " VALUE" : ""}`;
    return value === undefined || value === false ? flag : `${flag.padEnd(24)}  default: ${String(value)}`;
  });
  return [text, "", "Flags:", ...flags, "  --help"].join("\n");
}
