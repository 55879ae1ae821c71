/**
 * Adopts or releases a marked cluster in a separate process that can be killed: `node adopting-process.ts
 * WHAT JSON`.
 */
import { releaseCluster } from "../../../../src/adapters/postgres/adopt/release.ts";
import { openMember } from "../../../../src/adapters/postgres/open.ts";
import type { OpenRequest } from "../../../../src/adapters/postgres/open-request.ts";

const [what, text = "{}"] = process.argv.slice(2);
const request = JSON.parse(text) as Omit<OpenRequest, "clock">;
if (what === "release") await releaseCluster(request.member, async () => {});
else {
  const clock = { now: () => performance.now(), wall: () => Date.now() };
  const member = await openMember({ ...request, clock });
  const outcome = await member.initialize({ epoch: 1 }, AbortSignal.timeout(30_000));
  if (outcome.kind !== "succeeded") throw new Error(outcome.because);
}
process.exit(0);
