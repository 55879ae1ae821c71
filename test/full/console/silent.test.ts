/** An agent that serves the console page and then stops responding, in a real browser. */
import assert from "node:assert/strict";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { after, test } from "node:test";
import { createConsole } from "../../../src/agent/api/console.ts";
import type { RegionView, StatusView } from "../../../src/core/model/status.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { startBrowser } from "../../console/browser.ts";
import { fakeAgent, oneStatus } from "../../console/fake-agent.ts";

const files = createConsole();
const region = (name: string, agent: string): RegionView => ({
  name,
  agent,
  state: "active",
  agentAlive: true,
  beatMsAgo: 1,
  sees: {},
});
const status: StatusView = {
  ...statusView,
  regions: [region("eu-west", "http://127.0.0.1:1"), region("eu-central", "http://127.0.0.1:2")],
};
const talking = fakeAgent({
  events: oneStatus(() => status),
});
/** The agent serves the page, but responds to no API request. */
const silent = createServer((request, answer) => void serve(request, answer));
const browser = await startBrowser();

after(async () => {
  await browser.close();
  await talking.close();
  silent.closeAllConnections();
  silent.close();
});

test("after a login the page immediately names the agent that it waits for, and links to the other regions", {
  timeout: 60_000,
}, async () => {
  const context = await browser.newContext();
  const before = await context.newPage();
  const { port } = await talking.listen({ host: "127.0.0.1", port: 0 });
  const address = `http://127.0.0.1:${port}/console/`;
  await before.goto(`${address}#/now&token=a-test`);
  await before.getByText("live from eu-west").waitFor();
  await before.close();
  await talking.close();
  await new Promise<void>((resolve) => silent.listen(port, "127.0.0.1", resolve));

  const page = await context.newPage();
  await page.goto(`${address}?code=a&state=b`, { waitUntil: "commit" });
  await page.getByRole("heading", { name: `Asking the agent at 127.0.0.1:${port}` }).waitFor();
  await page.getByText("It checks your login").waitFor();
  await page.getByText(/No answer for \d+ s/).waitFor();
  const other = page.getByRole("link", { name: "eu-central" });
  assert.equal(await other.getAttribute("href"), "http://127.0.0.1:2/console/#/now");
  await page.getByText("holdfast console --agent eu-central").waitFor();
});

async function serve({ url, method = "GET" }: IncomingMessage, answer: ServerResponse): Promise<void> {
  const file = await files(new Request(new URL(url ?? "", "http://127.0.0.1"), { method }));
  if (file === null) return;
  answer.writeHead(file.status, Object.fromEntries(file.headers));
  answer.end(Buffer.from(await file.arrayBuffer()));
}
