/**
 * A demo's plans, followed manually as printed, and run by agents while agents and regions die mid-step. They
 * reach their stated result, and no step runs twice.
 */

import assert from "node:assert/strict";
import { chmodSync, existsSync, globSync, readFileSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { parseAllDocuments } from "yaml";
import type { PlanView } from "../../../src/core/model/plan.ts";
import type { RunView } from "../../../src/core/model/run.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { DemoProcess } from "../../lab/demo-process.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const folder = temporaryDirectory();
const doneFile = join(folder, "done");
let demo: DemoProcess;
let provider: Server;
/** Every received idempotency key, including duplicates. */
const keys: string[] = [];

const plan = (port: number) => `---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: lose-region }
spec:
  steps:
    - { name: stop-import, do: { command: { run: stop-import } }, undo: { command: { run: start-import } } }
    - { name: move, do: { leave: {} } }
    - { name: tell, do: { request: { url: "http://127.0.0.1:${port}/moved", repeatable: true } } }
    - { name: rows, do: { wait: { for: { rows: { dataStore: orders-db, query: select 1 + 1, expect: 2 } } } } }
    - { name: call, do: { person: { text: call the provider } } }
---
apiVersion: holdfast/v1
kind: Guardrail
metadata: { name: calm }
spec: { about: the shops are full, acts: [restart], refuse: { always: {} } }
`;

before(
  async () => {
    // Commands run as another user when the agents are root.
    chmodSync(folder, 0o777);
    const script = join(folder, "command.sh");
    writeFileSync(script, `#!/bin/sh\nsleep 1\necho "$1 $HOLDFAST_KEY" >> ${doneFile}\n`, { mode: 0o755 });
    const as = process.getuid?.() === 0 ? "\n  as: nobody" : "";
    const commands = ["stop-import", "start-import"].map(
      (name) => `${name}:\n  run: [${script}, ${name}]${as}\n`,
    );
    process.env.HOLDFAST_COMMANDS = join(folder, "commands.yaml");
    writeFileSync(process.env.HOLDFAST_COMMANDS, commands.join(""), { mode: 0o644 });
    provider = createServer((request, response) => {
      keys.push(String(request.headers["idempotency-key"]));
      setTimeout(() => response.end("{}"), 1000);
    });
    await new Promise<void>((resolve) => provider.listen(0, "127.0.0.1", resolve));
    demo = await DemoProcess.start(["--no-load", "--profile", "balanced"]);
    const next = join(folder, "next.yaml");
    writeFileSync(next, (await done("apply", "--print")) + plan((provider.address() as AddressInfo).port));
    await done("apply", next, "--yes");
  },
  { timeout: 300_000 },
);

after(
  async () => {
    provider?.close();
    await demo?.end();
  },
  { timeout: 60_000 },
);

const command = (...args: readonly string[]) =>
  holdfast([...args, "--state", demo.stateFile], { timeoutMs: 120_000 });

async function done(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await command(...args);
  assert.equal(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
  return stdout;
}

async function runOf(id: string): Promise<RunView | undefined> {
  const { regions, tokenFile } = demo.state;
  const headers = { authorization: `Bearer ${readFileSync(tokenFile, "utf8").trim()}` };
  const all = regions.map(async ({ agent }) => {
    const response = await fetch(`${agent}/v1/runs`, { headers, signal: AbortSignal.timeout(1000) });
    const run = ((await response.json()) as readonly RunView[]).find((one) => one.id === id);
    return run ?? Promise.reject(new Error("it has not heard of it"));
  });
  return await Promise.any(all).catch(() => undefined);
}

const doneTimes = () => (existsSync(doneFile) ? readFileSync(doneFile, "utf8").trim().split("\n") : []);

/** The demo restarts them, as systemd would. Empty `roles` means the whole region. */
function kill(region: string, roles: readonly string[]): void {
  for (const process_ of demo.state.processes)
    if (process_.region === region && (roles.length === 0 || roles.includes(process_.role)))
      process.kill(process_.pid, "SIGKILL");
}

/** For each of `steps`, kills the agent or the region that runs it. Responds as an operator would after checking the result. */
async function carryOut(
  args: readonly string[],
  roles: readonly string[],
  steps: readonly string[],
): Promise<RunView> {
  const { id } = JSON.parse(await done("plan", "run", ...args, "--no-wait", "--json")) as RunView;
  const left = new Set(steps);
  let last: RunView | undefined;
  await eventually(`${args.join(" ")} ends`, 90_000 + bakes * 10_000, async () => {
    const run = await runOf(id);
    last = run ?? last;
    for (const step of run?.steps ?? []) {
      const isUnderWay = step.state === "begun" || step.state === "ordered";
      if (isUnderWay && left.delete(step.id)) kill(step.region, roles);
      if (step.answers.length === 0) continue;
      // An operator who is asked whether the step ran checks first.
      const isDone = step.id !== "stop-import" || doneTimes().some((line) => line.includes(id));
      const answer = step.answers.find((one) => one === (isDone ? "done" : "again")) ?? "again";
      await command("plan", "answer", id, answer, "--step", step.id);
    }
    return run?.ended != null;
  }).catch((error: Error) => assert.fail(`${error.message}: ${JSON.stringify(last, null, 1)}`));
  assert.deepEqual([...left], [], "these steps finished before they were observed");
  return last as RunView;
}

const planOf = async (...name: readonly string[]) =>
  JSON.parse(await done("plan", ...name, "--json")) as PlanView;

/** Runs each command exactly as the page shows it. */
async function follow(...name: readonly string[]): Promise<void> {
  const { now, steps } = await planOf(...name);
  for (const { id, command, only = now } of steps) {
    if (only !== now) continue;
    const words = [...command.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain ?? "");
    await done(...words.slice(1));
    await eventually(`${name.join(" ")}: ${id} is done`, 30_000, async () =>
      (await planOf(...name)).steps.some((step) => step.id === id && step.isDone),
    );
  }
}

test("following the printed plans evacuates the primary's region, and returns to it", {
  timeout: 300_000,
}, async () => {
  await follow("leave", "eu-west");
  const isBack = async () =>
    (await planOf("return", "eu-west")).steps.some(({ id, isDone }) => id === "back" && isDone);
  await eventually("the former primary is a standby", 30_000, isBack);
  const left = await planOf("return", "eu-west");
  assert.deepEqual(
    left.steps.map(({ id, isDone }) => [id, isDone]),
    [
      ["back", true],
      ["requests", false],
      ["orders-db", false],
      ["served", false],
    ],
  );
  await follow("return", "eu-west");
  assert.equal((await planOf("leave", "eu-west")).steps.find(({ id }) => id === "orders-db")?.isDone, false);
});

test("a topology guardrail refuses an operator's request, and explains how to proceed", async () => {
  const { code, stderr } = await command("restart", "orders-db", "--rolling");
  assert.equal(code, 5, stderr);
  assert.match(
    stderr,
    /guardrail "calm" \(the shops are full\): a second user must confirm it\..*break-glass/,
  );
});

test("each region keeps an offline copy of every region's plans", {
  timeout: 120_000,
}, async () => {
  const kept = () =>
    globSync("**/plans/leave-eu-west.md", { cwd: demo.root }).map((file) => join(demo.root, file));
  await eventually("three agents have written them", 60_000, () => kept().length === 3);
  const [page = ""] = kept();
  assert.match(readFileSync(page, "utf8"), /# Leave eu-west[\s\S]*If no agent responds/);
  const { code, stdout, stderr } = await holdfast(["plan", "leave", "eu-west", "--from", dirname(page)]);
  assert.equal(code, 0, stderr);
  assert.match(stdout, /holdfast traffic drain eu-west/);
});

test("a run continues without repeating a step although its agent is killed mid-step three times", {
  timeout: 240_000,
}, async () => {
  const run = await carryOut(["lose-region", "eu-west"], ["agent"], ["stop-import", "move/served", "tell"]);
  assert.equal(run.ended?.how, "done", JSON.stringify(run.ended));
  const own = doneTimes().filter((line) => line.includes(run.id));
  assert.equal(own.length, 1, own.join("\n"));
  assert.equal(new Set(keys.filter((key) => key.includes(run.id))).size, 1, "a repetition has the same key");
  const view = JSON.parse(await done("status", "--json"));
  assert.notEqual(view.dataStores[0].primary.region, "eu-west");
  assert.match(await done("incident", "list"), /plan lose-region eu-west, begun by/);
  assert.match(await done("audit", "list"), /start the plan lose-region eu-west/);
});

test("the lose-region plan finishes once a majority returns, even if the region that runs it dies too", {
  timeout: 300_000,
}, async () => {
  await done("plan", "run", "return", "eu-west");
  await done("drill", "run", "region-kill", "--region", "eu-west", "--for", "25s", "--no-wait");
  await eventually("eu-west is silent", 30_000, async () => {
    const view = JSON.parse((await command("status", "--json", "--agent", "eu-north")).stdout);
    return !view.regions[0].agentAlive;
  });
  const run = await carryOut(["lose-region", "eu-west"], [], ["tell"]);
  assert.deepEqual([run.now, run.ended?.how], ["unplanned", "done"], JSON.stringify(run.ended));
  assert.equal(new Set(keys.filter((key) => key.includes(run.id))).size, 1);
  const all = JSON.parse(await done("incident", "list", "--json")) as readonly {
    id: string;
    beganAt: string;
  }[];
  // The last change of primary before the run finished is a failover that this test caused.
  const [failover] = all
    .filter(({ id, beganAt }) => id.startsWith("orders-db-") && Date.parse(beganAt) <= (run.ended?.at ?? 0))
    .toSorted((a, b) => b.beganAt.localeCompare(a.beganAt));
  await eventually(`the review of ${failover?.id} has the run`, 60_000, async () =>
    (await command("review", failover?.id ?? "")).stdout.includes("started the plan lose-region eu-west"),
  );
  await done("plan", "run", "return", "eu-west");
});

/** The number of consecutive comparisons of a healthy version. `HOLDFAST_BAKES=50` takes some minutes. */
const bakes = Number(process.env.HOLDFAST_BAKES ?? 1);

const deployPlan = (name: string, sound: string, more = "", count = 1) => `---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: ${name} }
spec:
  steps:
    - { name: whole, do: { wait: { for: { whole: {} } } } }
    - { name: canary, do: { drain: { service: orders, percent: 10, toVersion: 2 } } }
${Array.from(
  { length: count },
  (_, at) =>
    `    - { name: bake${at || ""}, do: { wait: { for: { sound: { service: orders, ${sound} } } } }, otherwise: undo${more} }`,
).join("\n")}
    - { name: all, do: { drain: { service: orders, toVersion: 2 } } }
`;

const deploy = [
  deployPlan("deploy-orders", "requests: 50, during: 2s", "", bakes),
  deployPlan("deploy-unseen", "requests: 1000000, during: 0s", ", within: 2s"),
  deployPlan("deploy-slowly", "requests: 5, during: 5m"),
].join("");

/** A service with two versions in eu-west, and clients at that region's edge. */
class TwoVersions implements AsyncDisposable {
  /** Every n-th request to the new version fails. */
  failEvery = Number.POSITIVE_INFINITY;
  asked = 0;
  failed = 0;
  /** Requests since the new version first served one. */
  inRow = 0;
  readonly #servers: Server[] = [];
  readonly #stopping = new AbortController();

  static async begin(): Promise<TwoVersions> {
    const made = new TwoVersions();
    const { regions } = demo.state;
    const old = (request: IncomingMessage, response: ServerResponse) => {
      if (request.url !== "/healthz") made.inRow++;
      response.statusCode = request.method === "POST" ? 201 : 200;
      response.end("{}");
    };
    const ports = await Promise.all(regions.map(() => made.#listen(old)));
    const tried = await made.#listen((request, response) => {
      if (request.url === "/healthz") return old(request, response);
      made.inRow = 0;
      response.statusCode = ++made.asked % made.failEvery === 0 ? 500 : 200;
      if (response.statusCode === 500) made.failed++;
      response.end("{}");
    });
    const applied = await done("apply", "--print");
    const documents = parseAllDocuments(applied + (applied.includes("deploy-orders") ? "" : deploy));
    for (const document of documents) {
      if (document.get("kind") !== "Service") continue;
      const endpoints = regions.map(({ name }, at) => ({
        region: name,
        url: `http://127.0.0.1:${ports[at]}`,
      }));
      const next = { region: "eu-west", url: `http://127.0.0.1:${tried}`, version: "2" };
      document.setIn(["spec", "endpoints"], [...endpoints, next]);
    }
    const file = join(folder, "deploy.yaml");
    writeFileSync(file, documents.map(String).join(""));
    await done("apply", file, "--yes");
    const edge = regions.find(({ name }) => name === "eu-west")?.edge ?? "";
    for (let client = 0; client < 4; client++) void made.#ask(`${edge}/orders/1`);
    return made;
  }

  async #listen(answer: (request: IncomingMessage, response: ServerResponse) => void): Promise<number> {
    const server = createServer((request, response) => {
      request.resume();
      answer(request, response);
    });
    this.#servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    return (server.address() as AddressInfo).port;
  }

  async #ask(url: string): Promise<void> {
    while (!this.#stopping.signal.aborted)
      await fetch(url).then(
        (answer) => answer.text(),
        () => "",
      );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort();
    for (const server of this.#servers) {
      server.closeAllConnections();
      server.close();
    }
  }
}

test("a 10 % canary is rolled back if 5 % of its requests fail or too few arrive, and a healthy one gets all traffic", {
  timeout: 300_000,
}, async (t) => {
  await using versions = await TwoVersions.begin();
  versions.failEvery = 20;
  const run = await carryOut(["deploy-orders", "eu-west"], [], []);
  assert.equal(run.ended?.how, "taken-back", JSON.stringify(run, null, 1));
  assert.match(run.steps.find(({ id }) => id === "bake")?.because ?? "", /requests failed, elsewhere/);
  assert.ok(versions.failed < 50, `${versions.failed} requests had failed`);
  t.diagnostic(`taken back after ${versions.failed} failures of ${versions.asked} requests`);
  const before = versions.asked;
  await new Promise((resolve) => setTimeout(resolve, 500));
  assert.equal(versions.asked, before, "no client gets it any more");

  versions.failEvery = Number.POSITIVE_INFINITY;
  const unseen = await carryOut(["deploy-unseen", "eu-west"], [], []);
  assert.equal(unseen.ended?.how, "taken-back", JSON.stringify(unseen, null, 1));
  assert.match(unseen.steps.find(({ id }) => id === "bake")?.because ?? "", /undecided: \d+ of 1000000/);

  const sound = await carryOut(["deploy-orders", "eu-west"], [], []);
  assert.equal(sound.ended?.how, "done", JSON.stringify(sound, null, 1));
  const { stdout } = await command("status");
  assert.match(stdout, /100 % of orders routed to version 2/);
  await done("undrain", "eu-west", "--service", "orders");
});

test("when a region dies during a canary's bake time, the canary gets no requests and the deployment waits for the region", {
  timeout: 300_000,
}, async (t) => {
  await using versions = await TwoVersions.begin();
  const begun = await done("plan", "run", "deploy-slowly", "eu-west", "--no-wait", "--json");
  const { id } = JSON.parse(begun) as RunView;
  const bakeIs = (state: string) => async () =>
    (await runOf(id))?.steps.find((step) => step.id === "bake")?.state === state;
  await eventually("it bakes", 60_000, bakeIs("ordered"));
  await eventually("some get the new version", 60_000, () => versions.asked > 5);
  const beganAt = performance.now();
  await done("drill", "run", "region-kill", "--region", "eu-north", "--for", "60s", "--no-wait");
  // This fails by chance once in 38,000 runs.
  await eventually("of a hundred requests none gets it", 60_000, () => versions.inRow >= 100);
  t.diagnostic(
    `a hundred in a row got the old one ${Math.round(performance.now() - beganAt)} ms after the order to kill the region`,
  );
  await eventually("the bake waits", 60_000, bakeIs("ready"));
  const { asked } = versions;
  assert.match((await command("status")).stdout, /routed to version 2 \(paused until all regions serve\)/);
  await eventually("eu-north is back, and the trial continues", 120_000, () => versions.asked > asked);
  await eventually("the bake begins again", 60_000, bakeIs("ordered"));
  await done("plan", "answer", id, "stop", "--reason", "seen enough");
  await done("undrain", "eu-west", "--service", "orders");
});
