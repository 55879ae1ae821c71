/** The same as `paged.test.ts`, where agents write four times as often that they live. */
import { test } from "node:test";
import { PagedRegions, pageOfItsLoss } from "../../lab/paging.ts";

test("with the profile fast the loss of the region that sends the messages is one page too", {
  timeout: 120_000,
}, async (context) => {
  const regions = await PagedRegions.start("fast", AbortSignal.timeout(90_000));
  try {
    const { tookMs } = await pageOfItsLoss(regions);
    context.diagnostic(`paged after ${tookMs} ms`);
  } finally {
    await regions.close();
  }
});
