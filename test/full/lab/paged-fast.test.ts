/** The test of `paged.test.ts` with four times as many heartbeats. */
import { test } from "node:test";
import { PagedRegions, pageOfItsLoss } from "../../lab/paging.ts";

test("with the profile fast, losing the notifying region also sends exactly one page", {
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
