/** `npm run bench -- NAME [FLAG...]` runs the benchmark of that name in bench/. Without a name it lists the benchmarks. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { useCheckoutBuild } from "./build/checkout.ts";

const folder = new URL("../bench/", import.meta.url);
const names = readdirSync(folder)
  .filter((each) => existsSync(new URL(`${each}/main.ts`, folder)))
  .sort();
const [name, ...flags] = process.argv.slice(2);

if (name === undefined || name === "--help" || name === "-h") console.log(listing());
else if (names.includes(name)) {
  if (!flags.includes("--help")) await useCheckoutBuild();
  // Benchmarks read their own process's arguments and start copies of their own file, so the process is replaced.
  const file = fileURLToPath(new URL(`${name}/main.ts`, folder));
  process.execve?.(process.execPath, [process.execPath, file, ...flags], process.env);
} else {
  console.error(`There is no benchmark "${name}".\n\n${listing()}`);
  process.exitCode = 2;
}

function listing(): string {
  const width = Math.max(...names.map(({ length }) => length));
  return [
    "usage: npm run bench -- NAME [FLAG...]    (--help after NAME lists its flags)",
    "",
    ...names.map((each) => `  ${each.padEnd(width)}  ${summaryOf(each)}`),
  ].join("\n");
}

/** The first clause of the file's opening comment, which begins with its command. */
function summaryOf(benchmark: string): string {
  const source = readFileSync(new URL(`${benchmark}/main.ts`, folder), "utf8").replace(/\n \* ?/g, " ");
  return /`: (.*?)(?:[.:;] | \(|\.$)/m.exec(source)?.[1] ?? "";
}
