/** `holdfast psql`: a superuser's psql session with the member on this host. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type Command, Option } from "commander";
import { localRoleOf, superuserShell } from "../../adapters/adapters.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { exit, fail } from "../exit.ts";
import { topologyForCommand } from "../topology/effective-topology.ts";
import { defaultFile } from "../topology/topology-file.ts";

interface Options {
  readonly topology: string;
  readonly member?: string;
}

export function register(program: Command): void {
  program
    .command("psql")
    .description("run psql as the superuser, on the member of this host")
    .argument("[arguments...]", "arguments and options for psql")
    .addOption(new Option("--topology <file>", "topology file").env("HOLDFAST_TOPOLOGY").default(defaultFile))
    .option("--member <name>", "member to connect to, if this host has several; default: the primary")
    // -h is psql's option for the host.
    .helpOption("--help")
    .allowUnknownOption()
    .action(run);
}

async function run(args: readonly string[], options: Options): Promise<void> {
  const { store, member, role } = chooseMember(topologyForCommand(options.topology).topology, options.member);
  if (role === "standby")
    process.stderr.write(
      `${member.name} is a standby, so this session is read-only. To write, run this command on the primary's host, which "holdfast status" names\n`,
    );
  const shell = await superuserShell(store, member);
  const child = spawn(shell.program, args, { ...shell.options, stdio: "inherit" });
  // The terminal sends Ctrl-C to psql too, which cancels its query and continues.
  process.on("SIGINT", () => undefined);
  process.on("SIGTERM", () => child.kill());
  const [code] = (await once(child, "exit")) as [number | null];
  process.exitCode = code ?? exit.interrupted;
}

function chooseMember({ dataStores }: Topology, name: string | undefined) {
  const all = dataStores.flatMap((store) =>
    store.members.map((member) => ({ store, member, role: localRoleOf(member) })),
  );
  const list = (some: typeof all) =>
    some.map(({ member }) => `${member.name} on ${hostOf(member)}`).join(", ") || "none";
  const named = all.filter(({ member }) => name === undefined || member.name === name);
  if (name !== undefined && named.length === 0)
    fail(`no member ${name}; known members: ${list(all)}`, exit.invalid);
  const local = named.filter(({ role }) => role !== null);
  const [first] = local;
  if (!first)
    fail(
      `found no member's data on this host: run this command as root on the host of a member (${list(named)})`,
      exit.refused,
    );
  if (local.length === 1) return first;
  const [primary, second] = local.filter(({ role }) => role === "primary");
  if (primary && !second && local.every(({ store }) => store === first.store)) return primary;
  return fail(`this host has several members: choose one with --member (${list(local)})`, exit.usage);
}
