/**
 * `holdfast join` is killed at each step, and the next run completes it. A voting etcd member can never start
 * without its data.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import {
  freePort,
  loadOrMakeSecrets,
  makeTrust,
  probeListener,
  trustDirectoryOf,
} from "../../../src/adapters/adapters.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import {
  invitationsIn,
  invitationValidityMs,
  writeInvitation,
} from "../../../src/agent/process/join/invitations.ts";
import { inviterCertificate } from "../../../src/agent/process/join/inviter-certificate.ts";
import { startJoinServer } from "../../../src/agent/process/join/join-server.ts";
import { runInBackground, runningIn, stopRunning } from "../../../src/cli/setup/background.ts";
import { createEtcdCa } from "../../../src/cli/setup/etcd-certificates.ts";
import { filesIn } from "../../../src/cli/setup/host.ts";
import { pinIn } from "../../../src/cli/setup/inviter.ts";
import { makeSecret, writeToken } from "../../../src/cli/setup/token.ts";
import { requireValid } from "../../../src/cli/topology/topology-file.ts";
import { starterText } from "../../../src/core/config/starter.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { hasEtcd, leaveOut, startCluster } from "../../adapters/etcd/cluster.ts";
import { until } from "../../edge/parts/edges.ts";
import { timedRuntime } from "../../runtime/runtimes.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const cli = programFile("src/cli/cli.ts");
/** Linux routes all of 127.0.0.0/8 to its loopback interface, so each address can be a host. */
const [inviter, guest] = ["127.0.23.1", "127.0.23.3"];

/** The steps of the joining host that other hosts can observe, in order. */
const steps = ["taken", "before add", "after add", "before promote", "after promote"] as const;

test("a join that is killed at any step is completed by the next one", {
  timeout: 240_000,
}, async (context) => {
  if (!hasEtcd) return leaveOut(context);
  const home = temporaryDirectory(context);
  chmodSync(home, 0o755);
  const there = { stateDir: join(home, "west"), secretsDir: join(home, "west", "secrets") };
  const host = { configDir: join(home, "etc"), stateDir: join(home, "state") };
  const etcdFile = filesIn(host.configDir).etcd;
  mkdirSync(there.secretsDir, { recursive: true });
  await using etcd = await startCluster({ size: 1 });
  await etcd.ready();

  /** Returns true if the joining host has been killed. */
  let reached: (step: string) => boolean = () => false;
  const pass = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const what = basename(request.url ?? "");
    const body = await text(request);
    if (reached(`before ${what}`)) return void response.destroy();
    const answer = await fetch(`${etcd.endpoints[0]}${request.url}`, { method: "POST", body });
    const output = await answer.text();
    if (answer.ok) reached(`after ${what}`);
    response.writeHead(answer.status).end(output);
  };
  const relay = createServer((request, response) => {
    // The client may have disconnected.
    pass(request, response).catch(() => response.destroy());
  });
  relay.listen(0, inviter);
  await once(relay, "listening");

  const regions = ["west", "east", "north"].map((name, index) => ({
    name,
    host: `127.0.23.${index + 1}`,
    votesOnly: name === "north",
  }));
  const topologyText = starterText({
    name: "shop",
    mode: "auto",
    regions,
    servicePort: null,
    stateDir: host.stateDir,
    etcd: [`http://${inviter}:${(relay.address() as AddressInfo).port}`, `http://${guest}:2379`],
  });
  const topology = requireValid(topologyText, "shop.yaml");
  assert.ok(topology);
  loadOrMakeSecrets(there.secretsDir);
  await makeTrust(trustDirectoryOf(there.secretsDir), topology.name);
  await createEtcdCa(there.secretsDir, topology);
  const port = await freePort();
  const address = { host: inviter, port };
  const secret = makeSecret();
  writeInvitation(invitationsIn(there.stateDir), secret, {
    region: "north",
    listen: address,
    until: Date.now() + invitationValidityMs,
  });
  const pin = pinIn(await inviterCertificate(there.stateDir, "shop", "west"));
  const welcoming = new AbortController();
  const endWelcome = () => welcoming.abort();
  startJoinServer(timedRuntime({ clock: systemClock }, welcoming.signal), {
    ...there,
    topology,
    topologyText,
    clusterVersion: () => "0.9.0",
    region: "west",
    log: (_, output) => void reached(/has joined/.test(output) ? "taken" : output),
  });

  /** Resolves when it has been killed at this step. */
  const joinUntil = async (step: string) => {
    const place = ["--config-dir", host.configDir, "--state-dir", host.stateDir];
    const user = process.getuid?.() === 0 ? ["--user", "root"] : [];
    const token = writeToken({ address, secret, pin });
    const child = spawn(process.execPath, [cli, "join", token, ...place, ...user], {
      stdio: ["ignore", "ignore", "inherit"],
    });
    let isReached = false;
    reached = (now) => {
      if (now !== step) return false;
      isReached = true;
      return child.kill("SIGKILL");
    };
    await once(child, "exit");
    reached = () => false;
    assert.ok(isReached, `it ended before the step "${step}"`);
  };
  const hasVote = async () => {
    const members = await etcd.control(["member", "list"], etcd.members[0]);
    const own = members.split("\n").find((line) => line.includes(guest));
    return own?.includes("started") === true && own.trim().endsWith("false");
  };
  const isBound = () =>
    existsSync(etcdFile) && /^ETCD_INITIAL_CLUSTER=north=[^,\n]+$/m.test(readFileSync(etcdFile, "utf8"));

  try {
    await until(
      async () => (await probeListener(address, "tcp", 1000)).ok,
      "it responds to joining hosts",
      20_000,
    );
    for (const step of steps) {
      await joinUntil(step);
      assert.ok(isBound() || !(await hasVote()), `killed at "${step}", etcd could start without its data`);
      // Like a container whose command is "holdfast server run".
      if (step === "after add") runInBackground(host);
    }
    assert.ok(await hasVote());
  } finally {
    endWelcome();
    relay.close();
    relay.closeAllConnections();
    const pid = runningIn(host.stateDir);
    if (pid !== null) await stopRunning(pid);
  }
});
