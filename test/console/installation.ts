/** Three real agents and an edge on one machine, without a database: enough for logins, drains, plans and reviews. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { findFreePorts, SecretsDirectory } from "../../src/adapters/adapters.ts";
import type { Role } from "../../src/core/model/access/users.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { programFile } from "../../src/host/program-file.ts";
import { eventually } from "../eventually.ts";

export const regions = ["west", "central", "north"] as const;
export type Region = (typeof regions)[number];

export type Installation = Awaited<ReturnType<typeof startInstallation>>;

/** `more` is YAML for further documents, and `commands` is the text of each host's `commands.yaml`. */
export async function startInstallation(home: string, more = "", commands = "{}\n") {
  const [http, admin, ...ports] = await findFreePorts(2 + 2 * regions.length);
  const [agentPorts, origins] = [ports.slice(0, regions.length), ports.slice(regions.length)];
  const urlOf = (region: Region) => `http://127.0.0.1:${agentPorts[regions.indexOf(region)]}`;
  const document = (kind: string, name: string, spec: string) =>
    `apiVersion: holdfast/v1\nkind: ${kind}\nmetadata: { name: ${name} }\nspec: { ${spec} }\n`;
  const endpoints = regions.map(
    (region, index) => `{ region: ${region}, url: "http://127.0.0.1:${origins[index]}" }`,
  );
  const documents = [
    document("Topology", "shop", "leaseProfile: balanced"),
    ...regions.map((region) =>
      document("Region", region, `jurisdiction: eu, agent: "${new URL(urlOf(region)).host}"`),
    ),
    document(
      "Service",
      "orders",
      `objectives: { availability: 99%, rto: 60s, rpo: 0s }, endpoints: [${endpoints.join(", ")}],
  levels: { flags: { all: true }, steps: [{ name: lean, flags: { all: false } }] }`,
    ),
    document(
      "Edge",
      "edge-west",
      `region: west, http: "127.0.0.1:${http}", admin: "127.0.0.1:${admin}", stateDir: edge`,
    ),
  ];
  const topology = join(home, "holdfast.yaml");
  writeFileSync(topology, [...documents, ...(more === "" ? [] : [more])].join("---\n"));
  writeFileSync(join(home, "commands.yaml"), commands, { mode: 0o644 });
  // Commands never run as root.
  chmodSync(home, 0o755);
  const { token: sharedToken } = new SecretsDirectory(join(home, "secrets"));
  const services = origins.map((port) =>
    createServer((_request, response) => response.end("ok")).listen(port, "127.0.0.1"),
  );

  let output = "";
  const processes = new Map<string, ChildProcess>();
  const run = (name: string, ...args: readonly string[]) => {
    const child = spawn(process.execPath, [programFile("src/cli/cli.ts"), ...args, "--topology", topology], {
      cwd: home,
      env: { ...process.env, HOLDFAST_COMMANDS: join(home, "commands.yaml") },
      stdio: ["ignore", "pipe", "pipe"],
    });
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (part) => (output += String(part)));
    processes.set(name, child);
  };
  const kill = async (name: string) => {
    const child = processes.get(name);
    if (child?.kill("SIGKILL")) await once(child, "exit");
  };
  const ask = async <T>(region: Region, token: string, method: string, path: string, body?: object) => {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const response = await fetch(urlOf(region) + path, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    assert.ok(response.ok, text);
    return JSON.parse(text || "null") as T;
  };
  const close = async () => {
    await Promise.all([...processes.keys()].map(kill));
    for (const service of services) service.close().closeAllConnections();
  };

  for (const region of regions)
    run(region, "agent", "--region", region, "--secrets-dir", "secrets", "--state-dir", `state-${region}`);
  run("edge", "edge", "run", "--region", "west", "--secrets-dir", "secrets", "--state-dir", "state-edge");
  const isUp = async (region: Region) => {
    for (const [name, { exitCode }] of processes)
      assert.equal(exitCode, null, `${name} has exited: ${output}`);
    const view = await ask<StatusView>(region, sharedToken, "GET", "/v1/status").catch(() => null);
    return Boolean(
      view?.routing && !view.routing.waitsFor?.length && view.regions.every((one) => one.agentAlive),
    );
  };
  await eventually(
    () => `all agents are up: ${output}`,
    60_000,
    async () => (await Promise.all(regions.map(isUp))).every(Boolean),
    250,
  ).catch(async (error: unknown) => {
    await close();
    throw error;
  });

  return {
    topology,
    sharedToken,
    urlOf,
    ask,
    kill,
    close,
    /** Returns the new account's token, once every agent knows it. */
    async addAccount(name: string, role: Role, scope: { readonly regions?: readonly Region[] } = {}) {
      const body = { act: "add", name, role, tokenForMs: 3_600_000, by: "root", ...scope };
      const { token } = await ask<{ readonly token: string }>(
        "west",
        sharedToken,
        "POST",
        "/v1/people",
        body,
      );
      for (const region of regions)
        await eventually(`${region} knows ${name}`, 20_000, () =>
          ask(region, token, "GET", "/v1/me").then(Boolean, () => false),
        );
      return token;
    },
  };
}
