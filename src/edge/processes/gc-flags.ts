/**
 * V8 flags for the garbage collection of an edge: frequent young collections on one thread, no pretenuring, and few full
 * collections.
 *
 * - One thread: V8 divides a collection among threads and waits for the last one. An edge has one core, or shares its cores, so
 *   waiting for a thread that is not scheduled takes longer than the work.
 * - No pretenuring: after many objects of a kind survived once, as under a load that saturates the edge, V8 allocates all later
 *   ones as old, for ever. Old objects keep the young ones that they point to, dead or not: each request left a kilobyte behind,
 *   and a collection of 0.5 to 1.3 ms took 7 to 11 from then on, with every request waiting.
 * - Few full collections: V8 sizes a small heap by the young objects that survive, and requests leave few. Tables of a thousand
 *   services then cause a full collection every few seconds, while they are being applied. With these flags the heap may grow to
 *   four times its live size, V8's own maximum.
 *
 * p99 at 5,000 requests a second after a saturating load: 7 to 14 ms with pretenuring, 3.5 to 4.8 without (HAProxy: 2.8 to 4.1;
 * `npm run bench -- edge --without-packages`).
 */
import { setFlagsFromString } from "node:v8";

export function setGcFlags(): void {
  for (const shared of ["scavenge", "compaction", "pointer-update"])
    setFlagsFromString(`--no-parallel-${shared}`);
  setFlagsFromString("--no-allocation-site-pretenuring");
  setFlagsFromString("--heap-growing-percent=300");
}
