/** What `agent/checks/beacons.ts` measures in the simulated network, judged by the agents' own rules (`observe/lossy-links.ts`). */

import { hasScatteredLoss } from "../../core/observe/links.ts";
import { type LossEvidence, noLoss, observeLoss } from "../../core/observe/lossy-links.ts";
import { seconds } from "../kernel.ts";
import type { Site, World } from "../world.ts";

const beaconsPerSecond = 2;
/** Loss is measured over this many beacons. */
const window = 20;

export function detectLoss({ kernel, network, siteList, topology }: World): void {
  const random = kernel.chance("beacons");
  let sent = window;
  const links = siteList.flatMap((from) =>
    siteList
      .filter((to) => to !== from)
      .map((to) => ({ from, to, numbers: Array.from({ length: window }, (_, number) => number) })),
  );
  const evidence = new Map<Site, { readonly life: number; readonly loss: LossEvidence }>();

  const sendBeacons = () => {
    const number = sent++;
    for (const link of links) {
      const { from, to } = link;
      const share = network.lossShare(from.region, to.region);
      const arrives =
        from.agent.process.running && network.reaches(from.region, to.region) && !random.chance(share);
      link.numbers = [...link.numbers, ...(arrives ? [number] : [])].filter((one) => sent - window <= one);
    }
  };
  const judge = () => {
    kernel.after(seconds(1), judge);
    for (let beacon = 0; beacon < beaconsPerSecond; beacon++) sendBeacons();
    const views = links.map(({ from, to, numbers }) => ({
      from: from.region,
      to: to.region,
      lostPercent: (100 * (window - numbers.length)) / window,
      roundTripMs: null,
      isBad: false,
    }));
    for (const site of siteList.filter(({ agent }) => agent.process.running)) {
      const { life } = site.agent.process;
      const known = evidence.get(site);
      const before = known?.life === life ? known.loss : noLoss;
      const isScattered = links.some((link) => link.to === site && hasScatteredLoss(link));
      // Simulated commits carry too little WAL to stall at light loss.
      const signs = { isScattered, recentDropsFrom: () => [], commitWaitMs: 0 };
      const loss = observeLoss(before, topology, site.region, views, signs);
      evidence.set(site, { life, loss });
      if (loss.verdict === before.verdict) continue;
      if (loss.verdict) kernel.hit("an agent found that its links lose packets");
      site.agent.dispatch({ kind: "links-judged", lossy: loss.verdict });
    }
  };
  judge();
}
