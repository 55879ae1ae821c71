/** An acknowledgement in PagerDuty, simulated from its documentation, reaches the agent. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { findFreePorts } from "../../../src/adapters/adapters.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { runHere } from "../../cli/run-here.ts";
import { until } from "../../edge/parts/edges.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const cli = programFile("src/cli/cli.ts");

interface PagerEvent {
  readonly event_action: string;
  readonly dedup_key: string;
  readonly payload: { readonly summary: string };
}

test("an alert acknowledged in PagerDuty is acknowledged in Holdfast", { timeout: 120_000 }, async (t) => {
  const home = temporaryDirectory();
  const events: PagerEvent[] = [];
  const pager = createServer((request, response) => {
    void json(request).then((event) => {
      events.push(event as PagerEvent);
      const { dedup_key } = event as PagerEvent;
      const answer = { status: "success", message: "Event processed", dedup_key };
      response.writeHead(202, { "content-type": "application/json" }).end(JSON.stringify(answer));
    });
  }).listen(0, "127.0.0.1");
  await once(pager, "listening");
  const [agentPort, origin, http, admin] = await findFreePorts(4);
  writeFileSync(join(home, "key"), "R0UT1NG");
  writeFileSync(join(home, "webhook"), "a secret");
  // Nothing listens at the service's address, which raises the alert.
  writeOneRegion(home, {
    name: "shop",
    leaseProfile: "fast",
    ports: { agent: agentPort, origin, http, admin },
    more: `---
apiVersion: holdfast/v1
kind: Notification
metadata: { name: on-call }
spec:
  to:
    pagerduty:
      keyFile: key
      webhookSecretFile: webhook
      url: "http://127.0.0.1:${(pager.address() as AddressInfo).port}"
`,
  });
  const place = ["--region", "west", "--secrets-dir", "secrets", "--state-dir", "state"];
  const agent = spawn(process.execPath, [cli, "agent", "--topology", "holdfast.yaml", ...place], {
    cwd: home,
    stdio: "ignore",
  });
  t.after(async () => {
    agent.kill();
    if (agent.exitCode === null) await once(agent, "exit");
    pager.closeAllConnections();
    pager.close();
  });
  await until(async () => events.length > 0, "PagerDuty has an alert", 60_000);
  const [opened] = events;
  assert.equal(opened?.event_action, "trigger");

  const longest = "x".repeat(50_000);
  const body = JSON.stringify({
    event: {
      id: "e1",
      event_type: "incident.acknowledged",
      resource_type: "incident",
      occurred_at: new Date().toISOString(),
      agent: { id: "P1", summary: "The engineer on call", type: "user_reference" },
      data: { id: "P2", type: "incident", incident_key: null, title: opened.payload.summary, body: longest },
    },
  });
  const signature = `v1=${createHmac("sha256", "a secret").update(body).digest("hex")}`;
  const answer = await fetch(`http://127.0.0.1:${agentPort}/alarm/on-call`, {
    method: "POST",
    body,
    headers: { "content-type": "application/json", "x-pagerduty-signature": signature },
  });
  assert.equal(answer.status, 204);
  const asked = ["--topology", join(home, "holdfast.yaml"), "--token-file", join(home, "secrets/token")];
  const status = await runHere(["status", "--json", ...asked], {});
  const { alarm } = JSON.parse(status.stdout) as {
    readonly alarm?: { readonly id: string; readonly acknowledgedBy: string; readonly text: string };
  };
  assert.equal(alarm?.acknowledgedBy, "The engineer on call (on-call)");
  assert.ok(opened.payload.summary.includes(alarm.text), alarm.text);
  const shown = await runHere(["incident", "list", alarm.id, ...asked], {});
  assert.match(shown.stdout, /The engineer on call \(on-call\) acknowledged the alert/, shown.stderr);

  // The reverse direction acknowledges the same alert, and so changes nothing.
  await until(async () => events.length > 1, "PagerDuty hears of it", 60_000);
  assert.deepEqual(
    events.map(({ event_action, dedup_key }) => [event_action, dedup_key]),
    [
      ["trigger", opened.dedup_key],
      ["acknowledge", opened.dedup_key],
    ],
  );
});
