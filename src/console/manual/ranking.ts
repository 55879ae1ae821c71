/** Finds the manual's sections for a query: words, a code, a flag, a pager's alert name, or the path of a page. */
import MiniSearch from "minisearch";

/** An entry of `search.json`, which `scripts/manual-site.ts` writes. */
export interface Section {
  readonly url: string;
  readonly page: string;
  readonly heading: string;
  readonly text: string;
}

/** Returns a search that lists the best section first. */
export function indexSections(sections: readonly Section[]): (query: string) => readonly Section[] {
  const index = new MiniSearch({
    fields: ["heading", "page", "text"],
    tokenize: (text) => text.split(/[^\p{L}\p{N}]+/u),
  });
  index.addAll(sections.map((section, id) => ({ id, ...section })));
  const withWords = (words: string, fuzzy = 0) =>
    index
      .search(words, {
        combineWith: "AND",
        prefix: true,
        fuzzy,
        boost: { heading: 4, page: 2 },
        boostDocument: (id: number) => (isBackground(sections[id]?.url ?? "") ? 0.3 : 1),
      })
      .flatMap(({ id }) => sections[id as number] ?? []);

  return (query) => {
    const named = atPath(sections, query);
    if (named.length > 0) return named;
    const spellings = [query, ...codeOfAlertName(query)].map((one) => one.toLowerCase());
    const found = new Set(spellings.flatMap((one) => withWords(one)));
    if (found.size === 0) return withWords(query, 0.2);
    return [...found].sort((a, b) => closeness(b, spellings) - closeness(a, spellings));
  };
}

/** An operator looks for today's behaviour before its history and its reasons. */
function isBackground(url: string): boolean {
  return /^(adr|project)\//.test(url);
}

/** `HoldfastWritesStopped` gives `writes-stopped`. */
function codeOfAlertName(query: string): readonly string[] {
  const words = /^Holdfast((?:[A-Z][a-z\d]*)+)$/.exec(query)?.[1];
  return words === undefined ? [] : [words.split(/(?=[A-Z])/).join("-")];
}

/** Alerts and commands name a page as `docs/guide/pages.md#disk`. */
function atPath(sections: readonly Section[], query: string): readonly Section[] {
  const [, page, anchor] = /^(?:docs\/)?([\w/-]+)\.md(#\S+)?$/.exec(query) ?? [];
  if (page === undefined) return [];
  const ofPage = sections.filter(({ url }) => `/${url}`.includes(`/${page}.html#`));
  const named = ofPage.filter(({ url }) => url.endsWith(`.html${anchor}`));
  return named.length > 0 ? named : ofPage;
}

/** The index ignores punctuation and the order of words, which tell `--no-wait` from "wait" and "not". */
function closeness({ url, heading, text }: Section, spellings: readonly string[]): number {
  // The entry of an error or alert code has that code as its heading.
  if (spellings.includes(heading.toLowerCase())) return 2;
  const content = `${heading} ${text}`.toLowerCase();
  return Number(!isBackground(url) && spellings.some((one) => content.includes(one)));
}
