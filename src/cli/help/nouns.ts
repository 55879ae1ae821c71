/**
 * How `holdfast --help` arranges the commands: frequent ones by task, the others under a noun (`holdfast traffic drain`).
 *
 * A noun is only another spelling. Every command also runs under its own name (`holdfast drain`), with the same output.
 */

/** Heading -> commands that are typed without a noun. */
export const tasks: Readonly<Record<string, readonly string[]>> = {
  "Set up": ["demo", "dev", "init", "invite", "join", "install", "adopt", "release", "completion"],
  Diagnose: ["status", "console", "doctor", "readiness"],
  "Fail over": ["switchover", "failover", "failback", "approve"],
  Operate: ["maintenance", "restart", "reseed", "upgrade", "plan", "operations"],
  Data: ["psql", "backup", "restore", "kit", "conflicts"],
};

/** Noun -> its subcommands. */
export const nouns: Readonly<Record<string, readonly string[]>> = {
  traffic: ["drain", "undrain", "degrade", "purge", "routers", "sessions", "probe"],
  config: ["apply", "diff", "validate", "check", "schema", "slo", "firewall", "kubernetes"],
  incident: ["list", "acknowledge", "silence", "settle", "review", "notify", "replay"],
  auth: ["login", "logout", "whoami", "users", "confirm", "break-glass"],
  security: ["secrets", "tls", "harden", "audit", "evidence"],
  test: ["drill", "practice", "lab", "sim", "contract"],
  server: ["run", "agent", "edge", "fencer", "units", "store", "uninstall"],
};

/** Commands that no release tests against the real outside parts. The README lists all previews. */
const previews = ["kubernetes"];

/** How help, guides and messages spell a command: `users add` is `auth users add`. */
export function spellingOf(path: string): string {
  const [name = ""] = path.split(" ");
  return [...Object.keys(nouns).filter((noun) => nouns[noun]?.includes(name)), path].join(" ");
}

export function subcommandsOf(word: string): readonly string[] | undefined {
  return Object.hasOwn(nouns, word) ? nouns[word] : undefined;
}

/** The arguments with the command under its own name. A noun without a known subcommand stays. */
export function withoutNoun(args: readonly string[]): readonly string[] {
  const [first = "", second = ""] = args;
  if (first === "help") return [first, ...withoutNoun(args.slice(1))];
  return subcommandsOf(first)?.includes(second) ? args.slice(1) : args;
}

export function overview(description: string): string {
  const marked = (word: string) => (previews.includes(word) ? `${word}*` : word);
  const rows = (table: typeof nouns) =>
    Object.entries(table).map(([name, words]) => `  ${name.padEnd(11)}${words.map(marked).join("  ")}`);
  return [
    "Usage: holdfast COMMAND [options]     (each has --help)",
    description,
    "",
    ...rows(tasks),
    "",
    'Under a noun, as in "holdfast traffic drain" (* preview, all others core):',
    ...rows(nouns),
    "",
  ].join("\n");
}
