/**
 * Renders the Markdown of the checkout in the working directory as the site that agents serve at `/manual/`.
 *
 * It prints one JSON object, from each file's path in the site to its content, gzipped and in base64. All links
 * are relative, and no page loads anything from another host.
 */
import { readdirSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";
import { Marked, Renderer, type Token, type Tokens } from "marked";

/** What a search can find: a heading, and the text up to the next one. */
interface Section {
  readonly url: string;
  readonly page: string;
  readonly heading: string;
  text: string;
}

const { version } = JSON.parse(readFileSync("package.json", "utf8")) as { readonly version: string };
const sources = [
  ...["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "STYLE.md"],
  ...readdirSync("docs", { recursive: true, encoding: "utf8" }).map((file) => `docs/${file}`),
]
  .filter((file) => /\.(md|png|svg)$/.test(file))
  .sort();

const site = new Map<string, string | Uint8Array>();
const sections: Section[] = [];
for (const source of sources)
  site.set(pathOf(source), source.endsWith(".md") ? renderPage(source) : readFileSync(source));
site.set("search.json", JSON.stringify(withTopics(sections)));
site.set("search.js", await searchScript());
site.set("style.css", readFileSync("src/console/manual/style.css"));
site.set(
  "search.html",
  layout(
    "search.html",
    "Search",
    `<h1>Search</h1><p role="status"></p><ol class="results"></ol>
<noscript>The search needs JavaScript. The <a href="index.html">index</a> lists every page.</noscript>
<script type="module" src="search.js"></script>`,
  ),
);
const packed = [...site].map(([path, content]) => [path, gzipSync(content).toString("base64")]);
process.stdout.write(JSON.stringify(Object.fromEntries(packed)));

/** `docs/guide/tls.md` is `guide/tls.html`, and `SECURITY.md` is `project/SECURITY.html`. */
function pathOf(source: string): string {
  const path = source.startsWith("docs/") ? source.slice("docs/".length) : `project/${source}`;
  return path.replace(/README\.md$/, "index.md").replace(/\.md$/, ".html");
}

function renderPage(source: string): string {
  const path = pathOf(source);
  const marked = new Marked();
  const tokens = marked.lexer(readFileSync(source, "utf8"));
  const anchors = anchorsOf(tokens);
  const title = textOf([...anchors.keys()].slice(0, 1));

  for (const token of tokens) {
    const anchor = anchors.get(token);
    const last = sections.at(-1);
    if (anchor !== undefined)
      sections.push({ url: `${path}#${anchor}`, page: title, heading: textOf([token]), text: "" });
    else if (last?.url.startsWith(`${path}#`)) last.text += `${textOf([token])} `;
  }

  // A table row that begins with the names of alerts is their entry.
  for (const [first, ...rest] of tokens.flatMap((token) =>
    token.type === "table" ? (token as Tokens.Table).rows : [],
  )) {
    const heading = textOf(first?.tokens ?? []);
    const name = /^Holdfast[A-Z]\w+/.exec(heading)?.[0];
    const text = textOf(rest.flatMap((cell) => cell.tokens));
    if (name !== undefined) sections.push({ url: `${path}#${name}`, page: title, heading, text });
  }

  marked.use({
    renderer: {
      // On a phone, each row is a block, and each cell shows the heading of its column (`style.css`).
      table(token) {
        const labels = token.header.map((cell) => escapeHtml(textOf(cell.tokens).trim()));
        let cell = 0;
        const html = Renderer.prototype.table.call(this, token);
        return html.replace(/<td\b/g, () => `<td data-label="${labels[cell++ % labels.length]}"`);
      },
      tablerow({ text }) {
        const name = /^<td><code>(Holdfast[A-Z]\w+)/.exec(text)?.[1];
        return `<tr${name === undefined ? "" : ` id="${name}"`}>\n${text}</tr>\n`;
      },
      heading(token) {
        const text = this.parser.parseInline(token.tokens);
        return `<h${token.depth} id="${anchors.get(token) ?? ""}">${text}</h${token.depth}>\n`;
      },
      link({ href, tokens: label }) {
        const text = this.parser.parseInline(label);
        const url = urlOf(source, href);
        if (url !== null) return `<a href="${escapeHtml(url)}">${text}</a>`;
        // Source code and examples are not in the site, so the reader gets their path.
        const file = escapeHtml(posix.join(posix.dirname(source), href));
        return text.includes(file) ? text : `${text} (<code>${file}</code>)`;
      },
      image: ({ href, text }) =>
        `<img src="${escapeHtml(urlOf(source, href) ?? "")}" alt="${escapeHtml(text)}">`,
      // The pages have no markup but comments, so anything else is a placeholder such as <name>.
      html: ({ text }) => (text.startsWith("<!--") ? "" : escapeHtml(text)),
    },
  });
  // Wide tables and code scroll by themselves, which a keyboard can do only if they take the focus.
  const body = marked.parser(tokens).replace(/<(pre|table)>/g, '<$1 tabindex="0">');
  return layout(path, title, body);
}

/** Adds the lines of `topics.txt` to their sections. A line for a heading that is gone is an error. */
function withTopics(all: readonly Section[]) {
  const topics = new Map<Section, string>();
  let page = "";
  for (const line of readFileSync("src/console/manual/topics.txt", "utf8").split("\n")) {
    page = /^\[(.+)\]$/.exec(line)?.[1] ?? page;
    const [, anchor, words = ""] = /^([\w-]+): (.+)/.exec(line) ?? [];
    if (anchor === undefined) continue;
    const section = all.find(({ url }) =>
      anchor === "top" ? url.startsWith(`${page}.html#`) : url === `${page}.html#${anchor}`,
    );
    if (section === undefined) throw new Error(`topics.txt names ${page}#${anchor}, which the manual lacks`);
    topics.set(section, words);
  }
  return all.map((section) => ({ ...section, topics: topics.get(section) ?? "" }));
}

/** GitHub's anchors, so that a link works in both places. A repeated heading gets a number. */
function anchorsOf(tokens: readonly Token[]): ReadonlyMap<Token, string> {
  const counts = new Map<string, number>();
  const headings = tokens.filter(({ type }) => type === "heading");
  return new Map(
    headings.map((heading) => {
      const anchor = textOf([heading])
        .toLowerCase()
        .replace(/[^\p{L}\p{N} _-]/gu, "")
        .replaceAll(" ", "-");
      const count = counts.get(anchor) ?? 0;
      counts.set(anchor, count + 1);
      return [heading, count === 0 ? anchor : `${anchor}-${count}`];
    }),
  );
}

/** Null if the link points to a file that the site does not have. */
function urlOf(source: string, href: string): string | null {
  if (/^(https?:|mailto:|#)/.test(href)) return href;
  const [file = "", anchor] = href.split("#");
  const target = posix.join(posix.dirname(source), file);
  if (!sources.includes(target)) return null;
  return relativeUrl(pathOf(source), pathOf(target)) + (anchor === undefined ? "" : `#${anchor}`);
}

function relativeUrl(from: string, to: string): string {
  return posix.relative(posix.dirname(`/manual/${from}`), `/manual/${to}`);
}

function textOf(tokens: readonly Token[]): string {
  const spaced = (parts: readonly { readonly tokens: readonly Token[] }[]) =>
    parts.map((part) => ` ${textOf(part.tokens)} `).join("");
  const texts = tokens.map((token) => {
    if (token.type === "list") return spaced((token as Tokens.List).items);
    if (token.type === "table") return spaced((token as Tokens.Table).rows.flat());
    if (token.type === "html" && token.raw.startsWith("<!--")) return "";
    if ("tokens" in token && token.tokens) return textOf(token.tokens);
    return "text" in token ? String(token.text) : " ";
  });
  return texts.join("").replace(/\s+/g, " ");
}

function layout(path: string, title: string, body: string): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(title)} · Holdfast ${version}</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="${relativeUrl(path, "style.css")}">
</head>
<body>
<header>
<nav><a href="${relativeUrl(path, "index.html")}">Manual ${version}</a> <a href="${relativeUrl(path, "../console")}/">Console</a></nav>
<form role="search" action="${relativeUrl(path, "search.html")}"><input type="search" name="q" aria-label="Search the manual" placeholder="Search" autocapitalize="none" required></form>
</header>
<main>
${body}</main>
</body>
</html>
`;
}

function escapeHtml(text: string): string {
  return text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

async function searchScript(): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: ["src/console/manual/search.ts"],
    bundle: true,
    minify: true,
    format: "esm",
    target: "es2022",
    write: false,
  });
  return outputFiles.map(({ text }) => text).join("");
}
