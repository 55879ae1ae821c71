/** The manual's site, as an agent serves it. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { labelsOf } from "../../src/adapters/notify/alertmanager.ts";
import { createConsole } from "../../src/agent/api/console.ts";
import { indexSections, type Section } from "../../src/console/manual/ranking.ts";
import { manualLink } from "../../src/core/review/alert-text.ts";
import { pagingCodes } from "../../src/core/review/conditions/codes.ts";
import { heldOutQuestions, tuningQuestions } from "./manual-questions.ts";

const agent = "http://127.0.0.1:7400";
const serve = createConsole();
const get = (url: string) => serve(new Request(new URL(url, agent)));

test("every page is reachable, and every link, search result and alert's link has its target", async () => {
  const sections = (await (await get("/manual/search.json"))?.json()) as readonly { readonly url: string }[];
  const links = new Set([
    `${agent}/manual/index.html`,
    ...sections.map(({ url }) => `${agent}/manual/${url}`),
    ...pagingCodes.map((code) => manualLink(`${agent}/console/#/now`, code)?.url ?? code),
  ]);
  const pages = new Map<string, string>();
  for (const link of links) {
    const [url = "", anchor] = link.split("#");
    if (!pages.has(url)) {
      const response = await get(url);
      assert.equal(response?.status, 200, link);
      const text = url.endsWith(".html") ? await response.text() : "";
      pages.set(url, text);
      for (const [, target = ""] of text.matchAll(/ (?:href|src|action)="(?!https?:|mailto:|data:)([^"]*)"/g))
        links.add(new URL(target, url).href);
    }
    if (anchor !== undefined) assert.ok(pages.get(url)?.includes(` id="${decodeURI(anchor)}"`), link);
  }
  const sources = globSync("docs/**/*.md", { cwd: fileURLToPath(new URL("../..", import.meta.url)) });
  assert.equal(
    [...pages.keys()].filter((url) => /(?<!\/search|\/project\/\w+)\.html$/.test(url)).length,
    sources.length,
  );
});

test("a search finds what an operator copies from a pager or a terminal", async () => {
  const search = indexSections((await (await get("/manual/search.json"))?.json()) as readonly Section[]);
  const firstResults = {
    "writes-stopped": "guide/pages.html#writes-stopped",
    HOLDFAST_SHED: "reference/errors.html#holdfast_shed",
    "docs/guide/pages.md#disk": "guide/pages.html#disk",
    "docs/guide/pages.md#renamed": "guide/pages.html#you-were-paged",
    HoldfastNotProtected: "guide/pages.html#unprotected",
    HoldfastDiskNearlyFull: "guide/pages.html#disk",
    HoldfastCopyDamaged: "guide/pages.html#damaged",
    ...Object.fromEntries(
      pagingCodes.map((code) => [labelsOf(code).alertname, `guide/pages.html#${code}`] as const),
    ),
  };
  for (const [query, url] of Object.entries(firstResults)) assert.equal(search(query)[0]?.url, url, query);
  for (const flag of ["--no-wait", "--full", "--if-epoch", "--take-back"])
    assert.ok(search(flag)[0]?.text.includes(flag), flag);
  const rules = readFileSync(new URL("../../monitoring/alerts.yml", import.meta.url), "utf8");
  const names = [...rules.matchAll(/- alert: (\w+)/g)].map(([, name = ""]) => name);
  for (const name of [...names, "HoldfastErrorBudgetBurns"])
    for (const query of [name, `[FIRING:2] ${name} (orders critical)`, `alertname="${name}"`]) {
      const [first] = search(query);
      assert.ok(first?.url.startsWith("guide/pages.html#") || first?.heading.includes(name), query);
      assert.equal(first, search(name)[0], query);
    }
  assert.notEqual(search("swichover").length, 0);
});

test("the entry is among the first three results for nearly all known questions, and for 17 of 20 new ones", async () => {
  const search = indexSections((await (await get("/manual/search.json"))?.json()) as readonly Section[]);
  for (const [questions, missesMax] of [
    [tuningQuestions, 3],
    [heldOutQuestions, 3],
  ] as const) {
    const missed = Object.entries(questions).filter(
      ([question, entry]) =>
        !search(question)
          .slice(0, 3)
          .some(({ url }) => url.startsWith(entry)),
    );
    assert.ok(missed.length <= missesMax, missed.join("\n"));
  }
});

test("only the site's own files are served", async () => {
  const location = (await get("/manual"))?.headers.get("location") ?? "";
  for (const prefix of [agent, "https://proxy/holdfast"])
    assert.equal(new URL(location, `${prefix}/manual`).href, `${prefix}/manual/`);
  assert.equal((await get("/manual/"))?.status, 200);
  for (const path of ["/manual/guide/gone.html", "/manual/..%2Fpackage.json", "/manual/constructor"])
    assert.equal((await get(path))?.status, 404, path);
  assert.equal(await serve(new Request(`${agent}/manual/`, { method: "POST" })), null);
});

test("an alert has no link without the console's address, or without an entry", () => {
  assert.equal(manualLink("", "writes-stopped"), null);
  assert.equal(manualLink(`${agent}/console/#/now`, "test"), null);
});
