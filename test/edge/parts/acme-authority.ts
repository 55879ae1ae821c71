/**
 * A real local ACME CA, provided by Caddy. It validates a name on port 80 of the address that the name points
 * to.
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { until } from "./edges.ts";

const port = 14_000;
const directory = `https://localhost:${port}/acme/local/directory`;

/** Only root can listen on port 80, and override name resolution for a single process. */
export const whyNoAuthority: string | false =
  process.getuid?.() !== 0
    ? "only root may listen on port 80"
    : spawnSync("unshare", ["--mount", "caddy", "version"]).status !== 0 && "no caddy or no mounts here";

export interface AcmeAuthority extends AsyncDisposable {
  readonly directory: string;
  /** Its root certificate, PEM. */
  readonly authorityFile: string;
  end(): Promise<void>;
}

/** `hosts`: name -> address, only for this CA. */
export async function startAuthority(
  folder: string,
  hosts: Readonly<Record<string, string>>,
): Promise<AcmeAuthority> {
  const here = join(folder, "authority");
  mkdirSync(here, { recursive: true });
  const lines = Object.entries({ localhost: "127.0.0.1", ...hosts }).map(([name, at]) => `${at} ${name}\n`);
  writeFileSync(join(here, "hosts"), lines.join(""));
  writeFileSync(join(here, "caddy.json"), JSON.stringify(configFor(here)));
  const run = 'mount --bind "$1/hosts" /etc/hosts && exec caddy run --config "$1/caddy.json"';
  const child = spawn("unshare", ["--mount", "sh", "-c", run, "sh", here], {
    stdio: "ignore",
    env: { ...process.env, HOME: here, XDG_DATA_HOME: here, XDG_CONFIG_HOME: here },
  });
  await until(answers, "the CA responds");
  const authorityFile = join(here, "pki/authorities/local/root.crt");
  await until(() => existsSync(authorityFile), "the authority has a root certificate");
  const end = () => ended(child);
  return { directory, authorityFile, end, [Symbol.asyncDispose]: end };
}

function configFor(root: string): object {
  const handle = [{ handler: "acme_server" }];
  const server = {
    listen: [`127.0.0.1:${port}`],
    automatic_https: { disable_redirects: true },
    routes: [{ match: [{ host: ["localhost"] }], handle }],
    tls_connection_policies: [{}],
  };
  return {
    admin: { disabled: true },
    storage: { module: "file_system", root },
    apps: {
      pki: { certificate_authorities: { local: { install_trust: false } } },
      http: { http_port: port + 1, servers: { authority: server } },
      tls: { automation: { policies: [{ subjects: ["localhost"], issuers: [{ module: "internal" }] }] } },
    },
  };
}

function answers(): Promise<boolean> {
  return new Promise((resolve) => {
    request(directory, { rejectUnauthorized: false, agent: false }, (answer) => {
      answer.resume().on("end", () => resolve(answer.statusCode === 200));
    })
      .on("error", () => resolve(false))
      .end();
  });
}

async function ended(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const gone = once(child, "exit");
  child.kill("SIGKILL");
  await gone;
}
