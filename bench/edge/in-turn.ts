/**
 * Measures servers in turn and compares each with the first in the same round, so that a slowdown of the
 * machine affects all alike.
 */
import { median } from "../shared/median.ts";
import { type Measured, measure } from "./wrk.ts";

export interface Subject {
  readonly name: string;
  readonly url: string;
  readonly pid: number;
}

export interface Compared {
  readonly name: string;
  readonly requestsPerSecond: number;
  /** Relative to the first server's rate in the same round. */
  readonly rateRatio: number;
  readonly cpuMicroseconds: number;
  readonly cpuRatio: number;
  readonly errors: number;
}

export async function measureInTurn(
  subjects: readonly Subject[],
  { seconds, rounds }: { readonly seconds: number; readonly rounds: number },
): Promise<readonly Compared[]> {
  // The first seconds warm up the JIT compiler.
  for (const each of subjects) await measure(each.url, each.pid, 3);
  const results: ReadonlyMap<string, Measured>[] = [];
  for (let round = 0; round < rounds; round++) {
    const found = new Map<string, Measured>();
    // The order rotates from round to round.
    for (const at of subjects.keys()) {
      const each = subjects[(at + round) % subjects.length] as Subject;
      found.set(each.name, await measure(each.url, each.pid, seconds));
    }
    results.push(found);
  }
  const first = subjects[0]?.name ?? "";
  return subjects.map(({ name }) => compare(name, first, results));
}

function compare(name: string, first: string, rounds: readonly ReadonlyMap<string, Measured>[]): Compared {
  const of = (figure: (one: Measured, bare: Measured) => number) =>
    median(rounds.map((round) => figure(round.get(name) as Measured, round.get(first) as Measured)));
  return {
    name,
    requestsPerSecond: Math.round(of((one) => one.requestsPerSecond)),
    rateRatio: Number(of((one, bare) => one.requestsPerSecond / bare.requestsPerSecond).toFixed(3)),
    cpuMicroseconds: Number(of((one) => one.cpuMicroseconds).toFixed(2)),
    cpuRatio: Number(of((one, bare) => one.cpuMicroseconds / bare.cpuMicroseconds).toFixed(3)),
    errors: rounds.reduce((sum, round) => sum + (round.get(name)?.errors ?? 0), 0),
  };
}
