/** Three regions of real processes watch two Unbound resolvers, one of them with a raised minimum TTL. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { resolveName } from "../../../src/adapters/adapters.ts";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import type { ReadinessView } from "../../../src/core/model/review/readiness.ts";
import { layOut } from "../../../src/lab/layout.ts";
import { missing, startUnbound } from "../../edge/dns/parts/peers.ts";
import { eventually } from "../../eventually.ts";
import { newWorld } from "../../lab/world.ts";

interface PostedAlert {
  readonly labels: { readonly alertname: string; readonly subject: string };
  readonly annotations: { readonly summary: string };
  readonly endsAt: string;
}

const minTtlSeconds = 45;

test("a resolver that keeps a lost region raises an alert, which clears when its cache expires", {
  skip: missing("unbound"),
  timeout: 300_000,
}, async (t) => {
  await using stack = new AsyncDisposableStack();
  const root = mkdtempSync(join(tmpdir(), "hf-"));
  chmodSync(root, 0o755);
  stack.defer(() => rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 }));

  const alerts = new Map<string, PostedAlert>();
  const receiver = createServer((request, response) => {
    void json(request).then((posted) => {
      for (const alert of posted as PostedAlert[])
        if (alert.labels.alertname === "HoldfastResolverStale") alerts.set(alert.labels.subject, alert);
      return response.end();
    });
  }).listen(0, "127.0.0.1");
  stack.defer(() => void receiver.close().closeAllConnections());
  await once(receiver, "listening");

  const plain = await layOut({
    root,
    profile: "balanced",
    witness: false,
    store: "embedded",
    rtoMs: 10_000,
    withNames: true,
  });
  const { domain = "", resolverPort: slowPort = 0, serverPorts: ports = [] } = plain.names ?? {};
  const promptPort = await freePort();
  // The agent that sends alerts, in eu-west, does not query the slow resolver itself.
  const resolvers = [
    { address: `127.0.0.1:${slowPort}`, region: "eu-central", every: "1s" },
    { address: `127.0.0.1:${promptPort}`, every: "1s" },
  ];
  const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}`;
  const topologyText = `${plain.topologyText.replace(/^ {2}endpoints:/m, `  resolvers: ${JSON.stringify(resolvers)}\n$&`)}---
apiVersion: holdfast/v1
kind: Notification
metadata: { name: pager }
spec: { urgency: look, to: { alertmanager: { url: "${url}" } } }
`;
  const world = newWorld({ ...plain, topologyText }, { withService: true });
  stack.defer(() => world.close());
  await world.start(AbortSignal.timeout(180_000));

  const token = readFileSync(join(plain.secretsDir, "token"), "utf8").trim();
  const readiness = async () => {
    const agent = `http://127.0.0.1:${world.region("eu-west").ports.agent}`;
    const response = await fetch(`${agent}/v1/readiness`, { headers: { authorization: `Bearer ${token}` } });
    return (await response.json()) as ReadinessView;
  };
  const addressesAt = async (port: number) => {
    const response = await resolveName({ host: "127.0.0.1", port }, domain);
    return response.kind === "addresses" ? response.addresses : [];
  };
  const lost = world.region("eu-north").edgeHost;

  stack.use(await startUnbound(join(root, "prompt"), { zone: domain, ports, at: promptPort }));
  await eventually("three healthy regions", 90_000, async () => {
    const { findings } = await readiness();
    const isHealthy = !findings.some(({ key }) => /^(service-down|writes-stopped|outlook)\//.test(key));
    return isHealthy && (await addressesAt(promptPort)).length === 3;
  });
  stack.use(await startUnbound(join(root, "slow"), { zone: domain, ports, at: slowPort, minTtlSeconds }));
  assert.ok((await addressesAt(slowPort)).includes(lost));
  await eventually("a finding about the raised TTL", 20_000, async () =>
    (await readiness()).findings.some(({ key }) => key === `resolver-cache/${domain}/127.0.0.1:${slowPort}`),
  );
  t.diagnostic((await readiness()).forecasts.find(({ key }) => key === "region/eu-north")?.text ?? "");
  assert.equal(alerts.size, 0);

  const killedAt = performance.now();
  const report = (what: string) => t.diagnostic(`${Math.round(performance.now() - killedAt)} ms: ${what}`);
  world.killRegion("eu-north");
  const subject = `orders/${domain}/127.0.0.1:${slowPort}`;
  const isFiring = () => Date.now() < Date.parse(alerts.get(subject)?.endsAt ?? "");
  await eventually("the alert", 1000 * minTtlSeconds, isFiring);
  report(alerts.get(subject)?.annotations.summary ?? "");
  assert.ok((await addressesAt(slowPort)).includes(lost));
  assert.ok(!(await addressesAt(promptPort)).includes(lost));

  await eventually("the end of the alert", 2000 * minTtlSeconds, () => !isFiring());
  report("resolved");
  const remaining = await addressesAt(slowPort);
  assert.deepEqual([remaining.length, remaining.includes(lost)], [2, false]);
  assert.deepEqual([...alerts.keys()], [subject]);
});
