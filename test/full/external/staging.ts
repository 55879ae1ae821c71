/** A staging system on loopback: real servers in directories named after their regions, and a recipe's commands. */
import { execFile } from "node:child_process";
import { chmodSync, cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import { packageDirectory } from "../../../src/host/program-file.ts";
import { externalTopology } from "../../cli/external-topology.ts";
import { holdfast } from "../../cli/run.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import type { Server } from "./servers.ts";

export const regions = ["west", "east"] as const;
export type Region = (typeof regions)[number];
export type Staging = Awaited<ReturnType<typeof startStaging>>;

const ports = { west: 23_301, east: 23_302 };
const asNobody = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"];

/** `hosts` are the members' names, which resolve to loopback only for the commands that this starts. */
export async function startStaging(
  t: TestContext,
  server: Server,
  recipe: string,
  hosts = { west: "127.0.0.1", east: "127.0.0.1" },
) {
  const stopAll = () => Promise.allSettled(regions.map((region) => shell(region, server.stop)));
  t.after(stopAll);
  const home = temporaryDirectory(t);
  chmodSync(home, 0o755);
  cpSync(join(packageDirectory, "examples/external"), home, { recursive: true });
  const file = (name: string, text: string) =>
    writeFileSync(join(home, name), text.replaceAll("$HOME", home), { mode: 0o755 });
  for (const [name, text] of Object.entries(server.files)) file(name, text);
  file("hosts", `127.0.0.1 localhost ${hosts.west} ${hosts.east}\n`);
  const ownNames = [
    "unshare",
    "--mount",
    "sh",
    "-c",
    'mount --bind "$0" /etc/hosts && exec "$@"',
    `${home}/hosts`,
  ];
  const run = [join(home, recipe), recipe === "postgresql.sh" ? join(home, "settings") : home];
  file("commands.yaml", JSON.stringify({ crm: { run, as: "nobody" } }));

  const variables = (region: Region, prefix: string) => ({
    [`HOLDFAST_${prefix}_REGION`]: region,
    [`HOLDFAST_${prefix}_HOST`]: hosts[region],
    [`HOLDFAST_${prefix}_PORT`]: String(ports[region]),
  });
  const execute = async (command: readonly string[], region: Region, more: object) => {
    const env = { PATH: "/usr/sbin:/usr/bin:/sbin:/bin", ...variables(region, "MEMBER"), ...more };
    const options = { cwd: join(home, region), env, timeout: 90_000 };
    return (await promisify(execFile)("env", [...ownNames, ...asNobody, ...command], options)).stdout.trim();
  };
  /** Runs one of the server's scripts. `other` is the member that it may replicate from. */
  const shell = (region: Region, script: string) =>
    execute(["sh", "-ec", script], region, variables(region === "west" ? "east" : "west", "PRIMARY"));
  for (const region of regions) {
    mkdirSync(join(home, region));
    chmodSync(join(home, region), 0o777);
  }
  await shell("west", server.createPrimary);
  await shell("east", server.createReplica);

  return {
    home,
    file,
    shell,
    /** As the administrator. */
    sql: (region: Region, text: string) =>
      execute(["sh", "-ec", `printf '%s\\n' "$0" | ${server.client}`, text], region, {}),
    /** Runs the recipe as an agent would, and rejects with its output. */
    command: (action: string, region: Region, primary: Region = "west", more = {}) =>
      execute(run, region, { HOLDFAST_ACTION: action, ...variables(primary, "PRIMARY"), ...more }),
    /** Runs `holdfast test contract`. */
    contract(has: { readonly rejoin: boolean; readonly stop: boolean }) {
      const members = regions.map((region) => ({ region, address: `${hosts[region]}:${ports[region]}` }));
      file("holdfast.yaml", externalTopology({ members, commandTimeout: "90s" }, has.rejoin));
      const onMember = (script: string) =>
        `cd $HOLDFAST_MEMBER_REGION && ${asNobody.join(" ")} sh -e <<'END'\n${script}\nEND`;
      const stop = has.stop ? ["--stop", onMember(server.stop), "--start", onMember(server.start)] : [];
      const probes = ["--write", server.write, "--count", server.count, ...stop];
      return holdfast(
        ["test", "contract", "crm", "--commands", `${home}/commands.yaml`, ...probes, "--yes"],
        {
          cwd: home,
          command: [...ownNames, process.execPath, join(packageDirectory, "bin/holdfast.mjs")],
          timeoutMs: 400_000,
        },
      );
    },
  };
}
