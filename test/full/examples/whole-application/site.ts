/** Two regions and a witness, 70 ms apart, with the defaults of an installation and the recipes for a directory and Valkey. */
import assert from "node:assert/strict";
import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseAllDocuments, stringify } from "yaml";
import type { StatusView } from "../../../../src/core/model/status.ts";
import { killSingletons } from "../../../../src/host/singleton-processes.ts";
import { untilRedundant } from "../../../../src/lab/drill.ts";
import { compileLayout, dataStoreName } from "../../../../src/lab/layout.ts";
import { heal } from "../../../../src/lab/net/filter.ts";
import { linksWithRoundTrip } from "../../../../src/lab/net/hub.ts";
import { cut } from "../../../../src/lab/scenarios/cut.ts";
import { startLab, topologyOfLayout } from "../../../../src/lab/scenarios/lab.ts";
import { eventually } from "../../../eventually.ts";
import { server as valkeyServer } from "../valkey-server.ts";

const inProject = (path: string) => fileURLToPath(new URL(`../../../../${path}`, import.meta.url));

/** SSH needs an account with a shell, and Debian's PostgreSQL brings one. */
export const account = "postgres";
export const regions = ["eu-west", "eu-central"] as const;
export const otherThan = (region: string) => regions.find((one) => one !== region) ?? "";

export interface SiteOptions {
  /** Shell scripts by name. They run in the host's directory, and get the variables of the file `env`. */
  readonly commands: Readonly<Record<string, string>>;
  readonly dataStore: (addresses: Readonly<Record<string, string>>) => object;
  readonly healthPath: string;
  /** Shell scripts of the servers that each host starts at boot, by name. */
  readonly servers: Readonly<Record<string, string>>;
  readonly hasWitnessServers?: boolean;
}

export const uploadsCommand = `exec $ROOT/directory.sh $PWD/files $PWD/uploads-state "$HOLDFAST_PRIMARY_HOST=$HOLDFAST_PRIMARY_HOST:$ROOT/$HOLDFAST_PRIMARY_REGION/files"`;
export const sshServer = `exec /usr/sbin/sshd -D -e -f /dev/null -p 2222 -h $ROOT/key -o PidFile=none -o StrictModes=no -o AuthorizedKeysFile=$ROOT/key.pub`;
export const valkey = `mkdir -p valkey && exec ${valkeyServer} $ROOT/valkey.conf --dir valkey --bind 0.0.0.0 --protected-mode no`;

export type Site = Awaited<ReturnType<typeof startSite>>;

export async function startSite(t: TestContext, options: SiteOptions) {
  const root = mkdtempSync(join(tmpdir(), "hf-"));
  const stack = new AsyncDisposableStack();
  t.after(() => stack.disposeAsync());
  stack.defer(() => rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 }));
  const hosts = options.hasWitnessServers ? [...regions, "eu-north"] : regions;
  for (const host of hosts) mkdirSync(join(root, host, "files"), { recursive: true });
  for (const file of ["whole-application/directory.sh", "valkey/valkey-role.sh", "valkey/valkey.conf"])
    copyFileSync(inProject(`examples/${file}`), join(root, file.split("/")[1] ?? ""));
  execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", join(root, "key")]);
  const ssh = `exec /usr/bin/ssh -F /dev/null -p 2222 -i ${root}/key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=error "$@"`;
  writeFileSync(join(root, "ssh"), `#!/bin/sh\n${ssh}\n`, { mode: 0o755 });
  execFileSync("chown", ["-R", account, root]);
  chmodSync(root, 0o755);

  const shell = (script: string) =>
    `cd ${root}/$HOLDFAST_REGION; until [ -e env ]; do sleep 0.2; done; set -a; . ./env; ${script}`;
  const commands = Object.entries(options.commands).map(([name, script]) => [
    name,
    { run: ["/bin/sh", "-c", shell(script)], as: account },
  ]);
  process.env.HOLDFAST_COMMANDS = join(root, "commands.yaml");
  writeFileSync(process.env.HOLDFAST_COMMANDS, JSON.stringify(Object.fromEntries(commands)));

  const lab = await startLab({
    installed: { withDefaults: true },
    topology: { profile: "fitted", ...topologyOfLayout("synchronous") } as never,
    links: linksWithRoundTrip(70),
    disks: null,
    withClocks: false,
    withNames: false,
    rtoMs: 60_000,
    reportProgress() {},
    signal: t.signal,
    compile(text, file) {
      const documents = parseAllDocuments(text).map((document) => document.toJS());
      const [store, service] = ["DataStore", "Service"].map((kind) =>
        documents.find((one) => one.kind === kind),
      );
      const addresses: [string, string][] = store.spec.members.map(
        ({ region, address }: { region: string; address: string }) => [region, address.split(":")[0]],
      );
      Object.assign(store.spec, options.dataStore(Object.fromEntries(addresses)));
      const { objectives, dataStores } = service.spec;
      const endpoints = addresses.map(([region, host]) => ({
        region,
        url: `http://${host}:8080`,
        healthPath: options.healthPath,
      }));
      service.spec = { objectives, dataStores, endpoints, balance: { regions: "primary-only" } };
      const edited = documents.map((document) => stringify(document)).join("---\n");
      writeFileSync(file, edited);
      return compileLayout(edited, file);
    },
  });
  const { world, observer } = lab;
  const endSingletons = (region: string) =>
    killSingletons(world.region(region).member?.dataDir ?? "", AbortSignal.timeout(5000));
  const running = new Map<string, ChildProcess>();
  const startServer = (region: string, name: string) => {
    const asAccount = ["setpriv", "--reuid", account, "--regid", account, "--clear-groups"];
    const script = shell(`exec >> ${name}.log 2>&1; ${options.servers[name]}`);
    const args = [...world.region(region).prefix, ...asAccount, "sh", "-c", script];
    const env = { PATH: process.env.PATH, HOLDFAST_REGION: region };
    running.set(`${region} ${name}`, spawn("env", args, { env, detached: true, stdio: "ignore" }));
  };
  const stopServer = async (region: string, name: string, signal: "SIGTERM" | "SIGKILL") => {
    const child = running.get(`${region} ${name}`);
    running.delete(`${region} ${name}`);
    if (!child?.pid || child.exitCode !== null) return;
    process.kill(signal === "SIGKILL" ? -child.pid : child.pid, signal);
    await once(child, "exit");
  };
  const stopServers = (region: string, signal: "SIGTERM" | "SIGKILL") =>
    Promise.all(Object.keys(options.servers).map((name) => stopServer(region, name, signal)));
  const startServers = (region: string) => {
    for (const name of Object.keys(options.servers)) startServer(region, name);
  };
  stack.defer(async () => {
    for (const host of hosts) await stopServers(host, "SIGKILL");
    await lab.close();
  });

  for (const region of regions) world.one(region, "service").stop();
  for (const region of hosts) {
    const { host, ports } = world.region(region);
    const { username, password, pathname } = new URL(world.databaseUrl(ports.edgeTcp, host));
    const env = {
      ROOT: root,
      HOME: join(root, region),
      USER: account,
      PATH: `${root}:${dirname(valkeyServer)}:/usr/bin:/bin`,
      ADDRESS: host,
      PGHOST: host,
      PGPORT: ports.edgeTcp,
      PGUSER: username,
      PGPASSWORD: decodeURIComponent(password),
      PGDATABASE: pathname.slice(1),
    };
    writeFileSync(
      join(root, region, "env"),
      Object.entries(env)
        .map(([name, value]) => `${name}='${value}'\n`)
        .join(""),
    );
    startServers(region);
  }

  const lease = () => observer.seen.leases.get(dataStoreName);
  const primary = () => regions.find((region) => world.region(region).member?.name === lease()?.holder) ?? "";
  /** Asks the witness, which no test stops. */
  const holdfast = (...args: string[]) =>
    new Promise<{ code: number; out: string }>((resolve) => {
      const target = ["--state", lab.stateFile, "--agent", "eu-north"];
      execFile(
        process.execPath,
        [inProject("bin/holdfast.mjs"), ...args, ...target],
        (error, stdout, stderr) => resolve({ code: Number(error?.code ?? 0), out: stdout || stderr }),
      );
    });
  /** A busy machine can delay a response beyond the command's time limit. */
  const statusText = async (...options: string[]) => {
    let out = "";
    await eventually("the status", 60_000, async () => {
      ({ out } = await holdfast("status", ...options));
      return !out.includes("HOLDFAST_AGENT_UNREACHABLE");
    });
    return out;
  };
  const status = async () => JSON.parse(await statusText("--json")) as StatusView;
  const copiesIn = (region: string) =>
    observer.seen.agents
      .get(region)
      ?.members[world.region(region).member?.name ?? ""]?.remarks?.filter(({ key }) =>
        key.startsWith("state-copy-"),
      ) ?? [];
  const untilHealthy = async () => {
    await untilRedundant(observer, lab.topology, 120_000, t.signal);
    const isHealthy = () =>
      regions.every(
        (one) => copiesIn(one).length > 0 && copiesIn(one).every(({ code }) => code === "healthy"),
      );
    await eventually("healthy copies", 90_000, isHealthy).catch(() =>
      assert.fail(JSON.stringify(regions.map(copiesIn))),
    );
  };
  const powerOff = async (region: string, signal: "SIGTERM" | "SIGKILL") => {
    const restart = world
      .of(region)
      .filter(({ spec }) => spec.role !== "service")
      .map((one) => [one, one.stop()] as const);
    await Promise.all([stopServers(region, signal), world.endPostgres(region), endSingletons(region)]);
    return async () => {
      heal([...lab.network.regions, lab.network.clients]);
      startServers(region);
      await world.returnRegion(region, t.signal, (one) => new Map(restart).get(one)?.() ?? false);
    };
  };

  return {
    root,
    lab,
    lease,
    primary,
    holdfast,
    status,
    statusText,
    copiesIn,
    untilHealthy,
    startServer,
    reloadServer: (region: string, name: string) => running.get(`${region} ${name}`)?.kill("SIGHUP"),
    stopServer,
    edge: (region: string) => `http://${world.region(region).host}:${world.region(region).ports.edge}`,
    async switchOver() {
      const to = otherThan(primary());
      const { code, out } = await holdfast("switchover", "--to", to);
      assert.equal(code, 0, out);
      await eventually("the new primary", 30_000, () => primary() === to);
    },
    /** As systemd does it: the agent hands over, and then everything stops. */
    async reboot() {
      const region = primary();
      world.one(region, "agent").signal("SIGUSR2");
      await eventually("the handover", 90_000, () => world.one(region, "agent").pid === null);
      const powerOn = await powerOff(region, "SIGTERM");
      await sleep(5000);
      await powerOn();
    },
    /** Returns the function that brings the region back. */
    async lose(region: string) {
      cut(lab.network, { kind: "blackhole", region }, 600_000);
      return await powerOff(region, "SIGKILL");
    },
  };
}
