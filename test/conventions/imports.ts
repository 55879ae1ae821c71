/** Extracts the imports of source text, and finds cycles among them. */
import { dirname, join, normalize } from "node:path";

export interface Import {
  /** The importing file, relative to the repository's root. */
  readonly from: string;
  /** The same for one of our files, and otherwise the specifier: `node:fs`, `zod`, `hono/streaming`. */
  readonly to: string;
  readonly isOurs: boolean;
}

const statement = /^(?:import|export)\s(?:[\w$*{}\s,]+?\sfrom\s)?"([^"]+)"/gm;
const dynamic = /\bimport\(\s*"([^"]+)"\s*\)/g;

/** Includes `import type`, re-exports and `import()` of a literal. */
export function importsOf(file: string, text: string): readonly Import[] {
  return [...text.matchAll(statement), ...text.matchAll(dynamic)].map(([, specifier = ""]) => {
    const isOurs = specifier.startsWith(".");
    return { from: file, to: isOurs ? normalize(join(dirname(file), specifier)) : specifier, isOurs };
  });
}

/** Each import cycle once, as its files in order. */
export function circlesIn(imports: readonly Import[]): readonly (readonly string[])[] {
  const next = new Map<string, string[]>();
  for (const { from, to, isOurs } of imports) if (isOurs) next.set(from, [...(next.get(from) ?? []), to]);
  const circles: string[][] = [];
  const done = new Set<string>();
  const walk = (file: string, path: readonly string[]) => {
    const at = path.indexOf(file);
    if (at >= 0) {
      circles.push([...path.slice(at), file]);
      return;
    }
    if (done.has(file)) return;
    for (const to of next.get(file) ?? []) walk(to, [...path, file]);
    done.add(file);
  };
  for (const file of next.keys()) walk(file, []);
  return circles;
}
