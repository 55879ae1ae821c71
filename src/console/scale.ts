/** The value scale of a chart. */

/** Returns three round ticks, the highest first: at least `peak`, half of that, and 0. `unit` is what the labels count in. */
export function ticksFor(peak: number, unit = 1): readonly [top: number, middle: number, zero: 0] {
  const half = peak / unit / 2;
  const power = 10 ** Math.floor(Math.log10(half));
  const step = unit * power * ([1, 2, 3, 4, 5].find((factor) => half <= factor * power) ?? 10);
  return [2 * step, step, 0];
}

export const mebibyte = 2 ** 20;
