/** BIND's `$GENERATE` lines: one line stands for many that differ by a number. */

export interface NumberRange {
  readonly start: number;
  readonly stop: number;
  readonly step: number;
}

/** BIND uses signed 32-bit numbers. */
const numberMax = 2 ** 31 - 1;
/** As in BIND. */
const widthMax = 127;

/** `1-254` or `0-255/2`. */
export function parseRange(text: string): NumberRange | null {
  const match = /^(\d{1,10})-(\d{1,10})(?:\/(\d{1,10}))?$/.exec(text);
  if (match === null) return null;
  const [start, stop, step] = [Number(match[1]), Number(match[2]), Number(match[3] ?? 1)];
  return 0 < step && start <= stop && stop <= numberMax ? { start, stop, step } : null;
}

export function countOf({ start, stop, step }: NumberRange): number {
  return Math.floor((stop - start) / step) + 1;
}

/** Returns the first invalid `${...}` modifier, if any. */
export function findInvalidModifier(template: string): string | null {
  for (const [match] of template.matchAll(placeholder))
    if (match.startsWith("${") && parseModifier(match) === null) return match;
  return null;
}

/** `$` becomes the number, `${OFFSET,WIDTH,BASE}` the number in that form, `$$` a dollar sign. */
export function expandTemplate(template: string, number: number): string {
  // BIND applies an offset to every later `$` too.
  let offset = 0;
  return template.replace(placeholder, (match) => {
    if (match.startsWith("\\")) return match;
    if (match === "$$") return "$";
    const modifier = parseModifier(match);
    offset = modifier?.offset ?? offset;
    return formatNumber(number + offset, modifier?.width ?? 0, modifier?.base ?? "d");
  });
}

const placeholder = /\\.|\$\$|\$\{[^}]*\}?|\$/g;

function parseModifier(text: string) {
  const match = /^\$\{([+-]?\d{1,9})(?:,(\d{1,3})(?:,([doxXnN]))?)?\}$/.exec(text);
  const width = Number(match?.[2] ?? 0);
  return match === null || widthMax < width
    ? null
    : { offset: Number(match[1]), width, base: match[3] ?? "d" };
}

function formatNumber(value: number, width: number, base: string): string {
  if (base === "d") {
    const sign = value < 0 ? "-" : "";
    return sign + String(Math.abs(value)).padStart(width - sign.length, "0");
  }
  const isNibbles = base.toLowerCase() === "n";
  const digits = (value >>> 0).toString(base === "o" ? 8 : 16);
  const text = isNibbles ? nibbles(digits, width) : digits.padStart(width, "0");
  return base === "X" || base === "N" ? text.toUpperCase() : text;
}

/** For reverse zones of IPv6: the last digit first, dots between them. The width counts the dots. */
function nibbles(digits: string, width: number): string {
  const reversed = Array.from(digits).reverse().join(".");
  return reversed + ".0".repeat(64).slice(0, Math.max(0, width - reversed.length));
}
