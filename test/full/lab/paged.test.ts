/**
 * The notifying region dies: an operator is still paged, promptly and once, and can acknowledge in any
 * region.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { PagedRegions, pageOfItsLoss, type Received } from "../../lab/paging.ts";

test("when the notifying region dies, a second region pages once, and the page can be acknowledged in a third after the second dies too", {
  timeout: 120_000,
}, async (context) => {
  const regions = await PagedRegions.start("balanced", AbortSignal.timeout(90_000));
  try {
    const page = await pageOfItsLoss(regions);
    context.diagnostic(`paged after ${page.tookMs} ms`);
    await acknowledgeElsewhere(regions, page);
  } finally {
    await regions.close();
  }
});

async function acknowledgeElsewhere(regions: PagedRegions, { event }: Received): Promise<void> {
  const { pager, world } = regions;
  const { source } = event.payload;
  const last = world.layout.regions.find(({ name }) => ![source, regions.speaker].includes(name));
  const link = event.links?.find(({ href }) => href.includes(`:${last?.ports.agent}/alarm/`));
  assert.ok(link, JSON.stringify(event.links));
  await regions.kill(source);
  const answer = await fetch(link.href, { method: "POST", body: new URLSearchParams({ name: "operator" }) });
  assert.equal(answer.status, 200, await answer.text());
  for (let tries = 0; tries < 150; tries++) {
    const reported = pager.received.find((one) => one.event.event_action === "acknowledge");
    if (reported) return void assert.equal(reported.event.payload.source, last?.name);
    await pause(100);
  }
  assert.fail("the pager does not hear who acknowledged it");
}
