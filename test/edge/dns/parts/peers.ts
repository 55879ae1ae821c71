/** Third-party DNS servers and resolvers on loopback, each in its own directory, stopped with SIGKILL. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import { types } from "../../../../src/core/dns/record.ts";
import { ask, read, type Told } from "../../../core/dns/parts/ask.ts";
import { exchange } from "./client.ts";

export interface Peer extends AsyncDisposable {
  readonly port: number;
  readonly folder: string;
  /** Its output so far. */
  log(): string;
}

/** The skip reason if one of these programs is not installed, or false. */
export function missing(...programs: readonly string[]): string | false {
  const absent = programs.filter(
    (name) => !["/usr/sbin", "/usr/bin"].some((dir) => existsSync(join(dir, name))),
  );
  return absent.length > 0 && `${absent.join(", ")}: see scripts/install-test-parts.sh`;
}

async function start(
  folder: string,
  port: number,
  command: readonly string[],
  readyFor: { readonly name: string; readonly type: number },
): Promise<Peer> {
  const [program = "", ...args] = command;
  const child: ChildProcess = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"], cwd: folder });
  let log = "";
  for (const stream of [child.stdout, child.stderr])
    stream?.on("data", (bytes: Buffer) => {
      log = (log + bytes.toString()).slice(-20_000);
    });
  const peer: Peer = {
    port,
    folder,
    log: () => log,
    [Symbol.asyncDispose]: async () => {
      if (child.exitCode !== null || child.signalCode !== null) return;
      const gone = once(child, "exit");
      child.kill("SIGKILL");
      await gone;
    },
  };
  const until = performance.now() + 20_000;
  while (!(await answers(port, readyFor))) {
    if (child.exitCode !== null || until < performance.now()) {
      await peer[Symbol.asyncDispose]();
      throw new Error(`${program} does not answer:\n${log}`);
    }
    await pause(50);
  }
  return peer;
}

async function answers(port: number, { name, type }: { readonly name: string; readonly type: number }) {
  const reported: Told | null = await exchange(port, ask(name, type, { flags: 0x0100 }), 300).then(
    read,
    () => null,
  );
  return reported !== null && reported.code === 0;
}

/** `zones`: the `zone:` section of its configuration, and any further sections. */
export async function startKnot(folder: string, zones: string, zone: string, at?: number): Promise<Peer> {
  // The journal's directory. Without it, the server responds to queries but accepts no update.
  mkdirSync(join(folder, "db"), { recursive: true });
  const port = at ?? (await freePort());
  const config = `server:
    rundir: "${folder}"
    listen: 127.0.0.1@${port}
    udp-workers: 1
    tcp-workers: 1
    background-workers: 1
database:
    storage: "${folder}/db"
log:
  - target: stdout
    any: info
template:
  - id: default
    storage: "${folder}"
${zones}`;
  writeFileSync(join(folder, "knot.conf"), config);
  return start(folder, port, ["/usr/sbin/knotd", "-c", join(folder, "knot.conf")], {
    name: zone,
    type: types.SOA,
  });
}

/** BIND with `zones` as the rest of its configuration. */
export async function startBind(folder: string, zones: string, zone: string): Promise<Peer> {
  mkdirSync(folder, { recursive: true });
  const port = await freePort();
  const config = `options {
  directory "${folder}";
  pid-file none;
  session-keyfile none;
  listen-on port ${port} { 127.0.0.1; };
  listen-on-v6 { none; };
  recursion no;
  dnssec-validation no;
  min-refresh-time 1;
  min-retry-time 1;
};
controls { };
${zones}
`;
  writeFileSync(join(folder, "named.conf"), config);
  return start(folder, port, ["/usr/sbin/named", "-g", "-n", "1", "-c", join(folder, "named.conf")], {
    name: zone,
    type: types.SOA,
  });
}

export interface Stub {
  readonly zone: string;
  readonly ports: readonly number[];
  /** A DS or DNSKEY record. Without it, responses are not validated. */
  readonly anchor?: string;
  readonly minTtlSeconds?: number;
  /** Default: a free port. */
  readonly at?: number;
}

/** A resolver that knows one zone, and where its servers are. */
export async function startUnbound(
  folder: string,
  { zone, ports, anchor, minTtlSeconds = 0, at }: Stub,
): Promise<Peer> {
  mkdirSync(folder, { recursive: true });
  const port = at ?? (await freePort());
  const config = `server:
  interface: 127.0.0.1
  port: ${port}
  do-daemonize: no
  use-syslog: no
  username: ""
  chroot: ""
  directory: "${folder}"
  pidfile: ""
  num-threads: 1
  verbosity: 1
  access-control: 127.0.0.0/8 allow
  do-not-query-localhost: no
  module-config: "${anchor === undefined ? "" : "validator "}iterator"
  ${anchor === undefined ? "" : `trust-anchor: "${anchor}"`}
  infra-host-ttl: 2
  cache-min-ttl: ${minTtlSeconds}
remote-control:
  control-enable: no
stub-zone:
  name: "${zone}"
${ports.map((one) => `  stub-addr: 127.0.0.1@${one}`).join("\n")}
`;
  writeFileSync(join(folder, "unbound.conf"), config);
  return start(folder, port, ["/usr/sbin/unbound", "-d", "-c", join(folder, "unbound.conf")], {
    name: zone,
    type: types.SOA,
  });
}
