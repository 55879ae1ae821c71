/** Exact sums and comparisons of numbers, and comparisons of dates, in PostgreSQL's text format. */

interface Decimal {
  readonly digits: bigint;
  readonly scale: number;
}

function parse(text: string): Decimal {
  const [whole = "0", fraction = ""] = text.split(".");
  return { digits: BigInt(whole + fraction), scale: fraction.length };
}

const rescale = ({ digits, scale }: Decimal, to: number) => digits * 10n ** BigInt(to - scale);

/** Returns the exact sum without trailing fractional zeros, like PostgreSQL's `trim_scale`. */
export function sumOf(texts: readonly string[]): string {
  const terms = texts.map(parse);
  const scale = Math.max(0, ...terms.map((term) => term.scale));
  const sum = terms.reduce((total, term) => total + rescale(term, scale), 0n);
  if (scale === 0) return String(sum);
  const digits = String(sum < 0n ? -sum : sum).padStart(scale + 1, "0");
  const text = `${digits.slice(0, -scale)}.${digits.slice(-scale)}`.replace(/\.?0+$/, "");
  return sum < 0n ? `-${text}` : text;
}

export const negated = (text: string): string =>
  text.startsWith("-") ? text.slice(1) : /^0*\.?0*$/.test(text) ? text : `-${text}`;

const decimalPattern = /^-?\d+(\.\d+)?$/;

/** Compares numbers, dates or times. Any value is larger than null, as in PostgreSQL's `greatest`. */
export function isLarger(a: string | null, b: string | null): boolean {
  if (a === null || b === null) return b === null && a !== null;
  if (decimalPattern.test(a) && decimalPattern.test(b)) {
    const [one, other] = [parse(a), parse(b)];
    const scale = Math.max(one.scale, other.scale);
    return rescale(one, scale) > rescale(other, scale);
  }
  const [one, other] = [rankOf(a), rankOf(b)];
  return one === other ? a > b : one > other;
}

/** Orders infinities, exponents and BC years, which sort incorrectly as text. */
function rankOf(text: string): number {
  const value =
    text === "infinity"
      ? Number.POSITIVE_INFINITY
      : text === "-infinity"
        ? Number.NEGATIVE_INFINITY
        : Number(text);
  if (text === "NaN") return Number.POSITIVE_INFINITY;
  if (!Number.isNaN(value)) return value;
  const year = Number(/^\d+/.exec(text)?.[0] ?? 0);
  return text.endsWith("BC") ? -year : year;
}
