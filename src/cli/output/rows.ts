/** Lines about many things of one kind: beyond 20, lines with the same text are merged. */

export interface Row {
  readonly mark: string;
  readonly name: string;
  readonly text: string;
}

/** Lines that are shown without merging. */
const rowsMax = 20;
const namesMax = 3;

export function rowLines(rows: readonly Row[]): readonly string[] {
  return groupRows(rows).map(({ mark, name, text }) => `${mark} ${name.padEnd(14)} ${text}`);
}

export function groupRows(rows: readonly Row[]): readonly Row[] {
  if (rows.length <= rowsMax) return rows;
  const groups = new Map<string, Row[]>();
  for (const row of rows) {
    const key = `${row.mark} ${row.text}`;
    const group = groups.get(key);
    if (group) group.push(row);
    else groups.set(key, [row]);
  }
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    return first ? [{ ...first, name: firstOf(group.map(({ name }) => name)) }] : [];
  });
}

/** The first names, and the number of the others. */
export function firstOf(names: readonly string[], most = namesMax): string {
  const more = names.length - most;
  return more <= 0 ? names.join(", ") : `${names.slice(0, most).join(", ")} and ${more} more`;
}
