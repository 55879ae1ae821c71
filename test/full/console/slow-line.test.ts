/** A link with less bandwidth than the agent's status updates need, in a real browser. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { ApiEvent } from "../../../src/agent/api/handlers.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { startBrowser } from "../../console/browser.ts";
import { fakeAgent } from "../../console/fake-agent.ts";
import { told } from "../../console/told.ts";
import { led, whole } from "../../core/review/worlds.ts";

let status: StatusView = whole;
let isSlow = false;
let clockAheadMs = 0;
let connections = 0;
const api = fakeAgent({
  async *events(signal): AsyncGenerator<ApiEvent> {
    connections += 1;
    // A backlog on the link: each status arrives soon after the previous one, but is more outdated.
    let queued: StatusView | null = null;
    for (let id = 1; !signal.aborted; id++) {
      queued = isSlow && queued ? queued : { ...status, saidAt: Date.now() + clockAheadMs };
      yield { id: String(id), kind: "status", data: told(queued) };
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  },
});
const browser = await startBrowser();

after(async () => {
  await browser.close();
  await api.close();
});

test("a status delayed by a slow link is not shown as live, and a new one is fetched", {
  timeout: 90_000,
}, async () => {
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  const page = await browser.newPage();
  page.setDefaultTimeout(20_000);
  await page.goto(`http://127.0.0.1:${port}/console/#/now&token=a-test`);
  const live = page.getByText("live from eu-west");
  await live.waitFor();
  isSlow = true;
  status = { ...whole, dataStores: [{ ...led, primary: null, asks: { kind: "approval", awaits: [] } }] };
  await page.getByText(/slow connection: \d+ s old/).waitFor();
  await page.getByRole("heading", { name: "Writes to orders are not served" }).waitFor();
  // The agent responds, so an operator can act.
  await page.getByRole("button", { name: "Approve the failover" }).waitFor();
  assert.ok(1 < connections);

  // A clock that is set back looks the same, and must not mark the page as outdated for that long.
  isSlow = false;
  clockAheadMs = -3_600_000;
  status = whole;
  await page.getByRole("heading", { name: /^(Customers are served|Health checks pass .*\))$/ }).waitFor();
  await live.waitFor();
});
