/** Finds the most similar known word, for "did you mean". */

/** Only the beginning of longer words is compared, which keeps the table below small. */
const lengthMax = 64;

/** Returns null if no word is similar enough. */
export function nearest(word: string, known: readonly string[]): string | null {
  let best: string | null = null;
  let bestDistance = Number.POSITIVE_INFINITY;
  const folded = fold(word);
  for (const candidate of known) {
    // A third of the letters: `regon` and `eu-wst` are typos, `foo` is not a typo of `rto`.
    const distanceMax = Math.max(1, Math.floor(Math.max(word.length, candidate.length) / 3));
    const other = fold(candidate);
    if (Math.min(distanceMax, bestDistance - 1) < Math.abs(other.length - folded.length)) continue;
    const distance = editDistance(folded, other);
    if (distance <= distanceMax && distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}

/** `data_stores`, `data-stores` and `dataStores` are the same word to a reader. */
function fold(word: string): string {
  return word.slice(0, lengthMax).toLowerCase().replace(/[-_]/g, "");
}

/** Insertions, deletions, replacements and swaps of neighbours (optimal string alignment). */
export function editDistance(a: string, b: string): number {
  let before: number[] = [];
  let above = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (let row = 1; row <= a.length; row++) {
    const line = [row];
    for (let column = 1; column <= b.length; column++) {
      const same = a[row - 1] === b[column - 1];
      let cost = Math.min(above[column]! + 1, line[column - 1]! + 1, above[column - 1]! + (same ? 0 : 1));
      if (row > 1 && column > 1 && a[row - 1] === b[column - 2] && a[row - 2] === b[column - 1]) {
        cost = Math.min(cost, before[column - 2]! + 1);
      }
      line.push(cost);
    }
    before = above;
    above = line;
  }
  return above[b.length]!;
}
