/** The resolver of the demo's clients: a real unbound that only knows the servers of the demo's domain. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { queryDnsServer } from "../adapters/adapters.ts";
import type { DnsLayout } from "./layout.ts";

const readyWithinMs = 15_000;

export interface DemoResolver extends AsyncDisposable {
  readonly port: number;
  /** The addresses in its answer, sorted. */
  addresses(): Promise<readonly string[]>;
}

/** The resolver ends with this process, even if this process is killed. */
export async function startResolver(root: string, names: DnsLayout): Promise<DemoResolver> {
  const directory = join(root, "resolver");
  const { domain, resolverPort: port } = names;
  mkdirSync(directory, { recursive: true });
  const file = join(directory, "unbound.conf");
  writeFileSync(file, configuration(directory, names));
  const command = ["--pdeathsig", "KILL", "unbound", "-d", "-c", file];
  const child = spawn("setpriv", command, { stdio: ["ignore", "ignore", "pipe"] });
  let stderr = "";
  child.stderr.on("data", (bytes: Buffer) => {
    stderr = (stderr + bytes.toString()).slice(-2000);
  });
  child.on("error", (error) => {
    stderr += error.message;
  });
  const question = {
    server: { host: "127.0.0.1", port },
    name: domain,
    type: "A",
    wish: { recursionDesired: true },
  } as const;
  const addresses = async (): Promise<readonly string[]> => {
    const response = await queryDnsServer(question);
    return response.kind === "answer" ? response.answers.map(({ text }) => text).sort() : [];
  };
  const until = performance.now() + readyWithinMs;
  while ((await addresses()).length === 0) {
    if (child.exitCode !== null || child.pid === undefined || until < performance.now()) {
      await end(child);
      throw new Error(
        `--dns needs unbound (Debian: apt install unbound), and it does not answer: ${stderr.trim()}`,
      );
    }
    await sleep(100);
  }
  return { port, addresses, [Symbol.asyncDispose]: () => end(child) };
}

async function end(child: ChildProcess): Promise<void> {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const gone = once(child, "exit");
  child.kill("SIGKILL");
  await gone;
}

function configuration(directory: string, { domain, resolverPort, serverPorts }: DnsLayout): string {
  return `server:
  interface: 127.0.0.1
  port: ${resolverPort}
  access-control: 127.0.0.0/8 allow
  do-not-query-localhost: no
  module-config: "iterator"
  do-daemonize: no
  use-syslog: no
  num-threads: 1
  username: ""
  chroot: ""
  pidfile: ""
  directory: "${directory}"
remote-control:
  control-enable: no
stub-zone:
  name: "${domain}"
${serverPorts.map((port) => `  stub-addr: 127.0.0.1@${port}`).join("\n")}
`;
}
