/** The strict sandbox for a pg_upgrade that may run users' functions: only PostgreSQL's installations and the upgrade's files. */
import { dirname, join } from "node:path";
import { hasSandbox, hidesUnixSockets, type Sandbox } from "../server/process/landlock.ts";

/** Of /etc, only what libc needs: it also has Holdfast's secrets. */
const systemFiles = [
  ...["passwd", "group", "nsswitch.conf", "ld.so.cache", "localtime", "locale.alias"].map(
    (name) => `/etc/${name}`,
  ),
  "/dev/urandom",
  "/var/cache/postgresql",
  "/nix/store",
];

/** What confined code can still reach on this host, for the operator who must accept the risk. */
export function sandboxLimit(): string {
  if (!hasSandbox()) return "this host has no Landlock sandbox, so they could read its secrets";
  return hidesUnixSockets()
    ? "a sandbox hides this host's files and sockets, but they can change the upgraded cluster"
    : "a sandbox hides this host's files, but this kernel lets them reach the running server's socket";
}

export function upgradeSandbox(binDirs: readonly string[], directories: readonly string[]): Sandbox {
  const prefixes = ["/", "/usr", "/usr/local", ...binDirs.map((path) => dirname(path))];
  const installed = prefixes.flatMap((prefix) =>
    ["bin", "lib", "lib64", "share"].map((name) => join(prefix, name)),
  );
  const libraries = process.env.LD_LIBRARY_PATH?.split(":") ?? [];
  const writable = [...directories, "/dev/null"];
  const readable = [...binDirs, ...installed, ...libraries, ...systemFiles, ...writable];
  return {
    hasNetwork: false,
    rules: [
      { right: "list", paths: readable },
      { right: "read", paths: readable },
      { right: "write", paths: writable },
      { right: "link", paths: directories },
    ],
  };
}
