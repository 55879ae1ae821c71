/** Five regions of real processes, each with PostgreSQL, etcd and the demo's service, and a plan with a step of each kind. */
import { chmodSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { digest, loadOrMakeSecrets, openStore } from "../../src/adapters/adapters.ts";
import { compileTopology } from "../../src/core/config/spec.ts";
import { composeTopology } from "../../src/lab/compose.ts";
import { untilRedundant } from "../../src/lab/drill.ts";
import { type LabLayout, layOutRegions } from "../../src/lab/layout.ts";
import { Observer } from "../../src/lab/observer.ts";
import { prepareDirectories, World } from "../../src/lab/world.ts";

const names = ["west", "central", "north", "east", "south"];
const profile = "balanced";
const startWithinMs = 240_000;
const storeWithinMs = 5000;

/** The steps `before-*` hold the run until the last victim is back. */
const plan = (port: number) => `---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: lose-region }
spec:
  steps:
    - { name: move, do: { leave: {} } }
    - { name: call, do: { person: { text: call the provider } } }
    - { name: go, do: { approval: { text: the provider sees us } } }
    - { name: before-once, do: { person: { text: wait } } }
    - { name: once, do: { command: { run: once } } }
    - { name: before-scale, do: { person: { text: wait } } }
    - { name: scale, do: { command: { run: scale, repeatable: true } } }
    - { name: before-tell, do: { person: { text: wait } } }
    - { name: tell, do: { request: { url: "http://127.0.0.1:${port}/moved" } } }
`;

export type FiveRegions = Awaited<ReturnType<typeof startFiveRegions>>;

export async function startFiveRegions(signal: AbortSignal) {
  const root = mkdtempSync(join(tmpdir(), "hf-plans-"));
  const doneFile = allowCommands(root);
  const provider = createServer((request, response) => {
    writeFileSync(doneFile, `${String(request.headers["idempotency-key"])}\n`, { flag: "a" });
    setTimeout(() => response.end("{}"), 1000);
  });
  await new Promise<void>((resolve) => provider.listen(0, "127.0.0.1", resolve));
  const layout = await layOutFive(root, (provider.address() as AddressInfo).port);
  prepareDirectories(layout);
  const compiled = compileTopology(
    { text: layout.topologyText, file: layout.topologyFile, baseDir: "/" },
    digest,
  );
  if (compiled.kind === "invalid") throw new Error(JSON.stringify(compiled.problems));
  const { topology } = compiled;
  const { token, publicKeys, postgres } = loadOrMakeSecrets(layout.secretsDir);
  const world = new World({
    ...{ layout, topology, secrets: { token, publicKeys, appPassword: postgres.app } },
    ...{ withService: true, say: () => undefined, stateFile: null, control: "", removeFolder: true },
  });
  const stack = new AsyncDisposableStack();
  stack.defer(() => void provider.close());
  stack.defer(() => world.close());
  try {
    await world.start(signal);
    // The members of etcd may still be electing their leader.
    const open = (left: number): ReturnType<typeof openStore> =>
      openStore(topology, layout.secretsDir, storeWithinMs).catch((error: unknown) =>
        left === 0 || signal.aborted ? Promise.reject(error) : open(left - 1),
      );
    const store = await open(10);
    const observer = new Observer(store);
    stack.defer(() => observer.close());
    await untilRedundant(observer, topology, startWithinMs, signal);
    return {
      ...{ world, store, observer, token },
      /** The key of each command and request, as often as it has arrived. */
      keys: () => (existsSync(doneFile) ? readFileSync(doneFile, "utf8").trim().split("\n") : []),
      [Symbol.asyncDispose]: () => stack.disposeAsync(),
    };
  } catch (error) {
    await stack.disposeAsync();
    throw error;
  }
}

/** Returns the file into which each command writes its key. */
function allowCommands(root: string): string {
  const [script, doneFile] = [join(root, "command.sh"), join(root, "done")];
  writeFileSync(script, `#!/bin/sh\necho "$HOLDFAST_KEY" >> ${doneFile}\nsleep 1\n`, { mode: 0o755 });
  writeFileSync(doneFile, "");
  // Commands run as another user when the agents are root.
  chmodSync(doneFile, 0o666);
  const as = process.getuid?.() === 0 ? ", as: nobody" : "";
  process.env.HOLDFAST_COMMANDS = join(root, "commands.yaml");
  const commands = ["once", "scale"].map((name) => `${name}: { run: [${script}]${as} }\n`);
  writeFileSync(process.env.HOLDFAST_COMMANDS, commands.join(""), { mode: 0o644 });
  return doneFile;
}

async function layOutFive(root: string, providerPort: number): Promise<LabLayout> {
  const regions = await layOutRegions({ root, witness: false, names });
  const text = composeTopology({
    ...{ name: "five", profile },
    store: { kind: "etcd", endpoints: regions.map(({ ports }) => `http://127.0.0.1:${ports.etcdClient}`) },
    // Any three of the four standbys have every acknowledged write, so one may be lost with the primary.
    replication: { kind: "synchronous", acknowledgements: 2, strict: false },
    journey: [{ method: "GET", path: "/orders?limit=1", headers: {}, body: null, expectStatus: 200 }],
    regions: regions.map(({ name, dir, ports, member }) => ({
      ...{ name, agentPort: ports.agent, servicePort: ports.service },
      ...(member && { member: { ...member, port: ports.postgres, gatePort: ports.gate } }),
      edge: {
        ...{ name: `edge-${name}`, httpPort: ports.edge, adminPort: ports.edgeAdmin },
        ...{ tcpPort: ports.edgeTcp, stateDir: join(dir, "edge") },
      },
    })),
  });
  const checks =
    "  checks: { amounts: { query: select count(*) from orders where quantity < 0, expect: 0 } }\n";
  return {
    ...{ root, profile, regions, storeFile: join(root, "control", "store.db") },
    ...{ topologyFile: join(root, "holdfast.yaml"), secretsDir: join(root, "secrets") },
    topologyText: text.replace(/^ {2}members:\n/m, (found) => checks + found) + plan(providerPort),
  };
}
