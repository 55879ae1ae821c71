/**
 * A printed topology names, in a comment, the topology that it was printed from. Applying it on top of another user's
 * later change would undo that change. A comment keeps the file valid for earlier releases.
 */

const baseLine = /^# holdfast base: (\w+).*\n?/m;
/** The last line of an applied text: the earlier topologies that only this user has changed since. */
const appliedLine = /^# holdfast: applied from ([\w,]+) by (.*)\n?/m;
const basesMax = 20;

interface Running {
  readonly text: string;
  readonly base: string;
}

/** Without the comments that Holdfast has added. */
export function withoutBase(text: string): string {
  const all = (line: RegExp) => new RegExp(line, "gm");
  return text.replace(all(baseLine), "").replace(all(appliedLine), "");
}

export function withBase(text: string, base: string): string {
  return `# holdfast base: ${base} (remove this line to apply the file over later changes of other users)\n${withoutBase(text)}`;
}

/** The text that the agents store. It lets `origin` apply one of their earlier prints again. */
export function appliedText(text: string, running: Running, origin: string): string {
  const own = ownBases(running, origin);
  if (own.length === 0 && !baseLine.test(text)) return withoutBase(text);
  const bases = [...own, running.base].slice(-basesMax);
  return `${withoutBase(text).replace(/\n?$/, "\n")}# holdfast: applied from ${bases.join()} by ${origin}\n`;
}

/** Whether another user may have changed the topology since `text` was printed. */
export function isStale(text: string, running: Running, origin: string): boolean {
  const base = baseLine.exec(text)?.[1];
  return base !== undefined && base !== running.base && !ownBases(running, origin).includes(base);
}

function ownBases({ text }: Running, origin: string): readonly string[] {
  const [, bases = "", by] = appliedLine.exec(text) ?? [];
  return by === origin ? bases.split(",") : [];
}
