/** Finds the manual's sections for a query: a question, a code, a flag, a pager's alert name, or the path of a page. */
import MiniSearch from "minisearch";

/** An entry of `search.json`, which `scripts/manual-site.ts` writes. */
export interface Section {
  readonly url: string;
  readonly page: string;
  readonly heading: string;
  readonly text: string;
  /** What an operator may call this section, from `topics.txt`. */
  readonly topics: string;
}

/** The words of a question that say nothing about its subject. */
const stopWords = new Set(
  `a about after an and any are as at be been but by can could did do does for from get has have how i if in into is it its just me much
  my need now of on or our s say says should so someone still t that the there think this to us want was we were what when where which
  who why will with would you your`.split(/\s+/),
);

/** "Fails over" is indexed as "failover", "roll back" as "rollback", and "log in" as "login". */
const verbWithParticle = /\b(?:(fail|switch|roll)(?:s|es|ed|ing)? (over|back)|(log) (in|out))\b/gi;

/** Each line has a word of the manual, and then other words that operators use for it. */
const synonyms = new Map(
  `host server machine node vm box
  region site datacenter datacentre dc
  primary master leader
  standby replica secondary slave follower
  postgresql postgres pg
  database db
  application app
  configuration config
  certificate cert
  tls ssl
  lost dead died gone destroyed
  compromised hacked breached
  silence mute snooze suppress
  acknowledge ack
  cancel abort
  rollback revert undo
  off disable
  remove decommission
  upgrade update
  hang hung stuck frozen
  setting parameter
  lag behind`
    .split("\n")
    .map((line) => line.trim().split(" ").map(stemOf))
    .flatMap(([term = "", ...others]) => others.map((other) => [other, term] as const)),
);

/** An operator looks for a task before a table of fields, and for today's behaviour before its history and its reasons. */
const weightByDirectory: Readonly<Record<string, number>> = { guide: 1, concepts: 0.6, reference: 0.4 };
const backgroundWeight = 0.2;

/** These guides repeat the common tasks for a special setup, so a question must name that setup to find them first. */
const specialSetup =
  /^guide\/(active-active|adopt-a-database|external-databases|kubernetes|sdk|service-calls|unattended)/;
const specialSetupWeight = 0.6;

/** Returns a search that lists the best section first. A section need not have every word. */
export function indexSections(sections: readonly Section[]): (query: string) => readonly Section[] {
  const index = new MiniSearch({
    fields: ["heading", "page", "text", "topics"],
    tokenize: (text) => text.replace(verbWithParticle, "$1$2$3$4").split(/[^\p{L}\p{N}]+/u),
    processTerm: (word) => termOf(word.toLowerCase()),
  });
  index.addAll(sections.map((section, id) => ({ id, ...section })));
  const withWords = (words: string, fuzzy = 0) =>
    index
      .search(words, {
        prefix: (term) => 3 < term.length,
        fuzzy,
        boost: { heading: 1.5, topics: 2 },
        // By default each matching word has a minimum score, which favours long sections that name everything once.
        bm25: { k: 3, b: 0.75, d: 0 },
        boostDocument: (id: number) => weightOf(sections[id]?.url ?? ""),
      })
      .flatMap(({ id }) => sections[id as number] ?? []);

  return (query) => {
    const named = atPath(sections, query);
    if (named.length > 0) return named;
    const spellings = (spellingsOfAlert(query) ?? [query]).map((one) => one.toLowerCase());
    const found = new Set(spellings.flatMap((one) => withWords(one)));
    if (found.size === 0) return withWords(query, 0.2);
    return [...found].sort((a, b) => closeness(b, spellings) - closeness(a, spellings));
  };
}

function termOf(word: string): string | null {
  const stem = stemOf(word);
  return stopWords.has(word) ? null : (synonyms.get(stem) ?? stem);
}

/** Removes the common English endings, so that "lagging" finds "lag", and "expire" finds "expired". */
function stemOf(word: string): string {
  return word
    .replace(/(?<=..)(ies|ied)$/, "y")
    .replace(/(?<=..[^su])s$/, "")
    .replace(/(?<=...)(ing|ed|e)$/, "")
    .replace(/(?<=..)(\p{L})\1$/u, "$1");
}

function weightOf(url: string): number {
  if (specialSetup.test(url)) return specialSetupWeight;
  return weightByDirectory[url.split("/")[0] ?? ""] ?? backgroundWeight;
}

/** `[FIRING:1] HoldfastWritesStopped (orders page)`, as Alertmanager prints it, gives `writes-stopped` and the name. */
function spellingsOfAlert(query: string): readonly string[] | null {
  const [name, words] = /\bHoldfast((?:[A-Z][a-z\d]+)+)\b/.exec(query) ?? [];
  return name === undefined || words === undefined ? null : [words.split(/(?=[A-Z])/).join("-"), name];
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
  // The entry of an error or an alert has its code or its name as the heading.
  const isEntry = heading
    .toLowerCase()
    .split(", ")
    .some((name) => spellings.includes(name));
  const content = `${heading} ${text}`.toLowerCase();
  const isQuoted = weightOf(url) !== backgroundWeight && spellings.some((one) => content.includes(one));
  // An entry for on-call operators also names its Prometheus rule.
  const namesRule =
    url.startsWith("guide/pages.html") &&
    spellings.some((one) => one.startsWith("holdfast") && !one.includes(" ") && content.includes(one));
  return isEntry ? 3 + weightOf(url) : namesRule ? 2 : Number(isQuoted);
}
