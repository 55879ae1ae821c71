/** The manual's search page. It indexes the sections in the browser, so a search costs the agent one static file. */
import { indexSections, type Section } from "./ranking.ts";

const resultsMax = 30;
const excerptLength = 200;

const query = new URLSearchParams(location.search).get("q")?.trim() ?? "";
const report = (text: string) => document.querySelector("[role=status]")?.replaceChildren(text);
document.querySelector("input")?.setAttribute("value", query);
if (query !== "")
  showResults().catch(() =>
    report("Could not load the search index. Reload, or open the manual of another region's agent."),
  );

async function showResults(): Promise<void> {
  report("Searching…");
  const response = await fetch("search.json", { signal: AbortSignal.timeout(60_000) });
  const found = indexSections((await response.json()) as readonly Section[])(query);
  document.querySelector(".results")?.replaceChildren(...found.slice(0, resultsMax).map(resultItem));
  if (found.length === 0) report("No section has any of these words.");
  else if (found.length <= resultsMax) report(`Sections found: ${found.length}`);
  else report(`The best ${resultsMax} of ${found.length} sections`);
  // After Back, the browser restores the position before the results exist, so the history entry keeps it.
  scrollTo(0, Number(history.state ?? 0));
  addEventListener("click", () => history.replaceState(scrollY, ""));
}

function resultItem({ url, page, heading, text }: Section): HTMLElement {
  const link = document.createElement("a");
  link.href = url;
  link.textContent = page === heading ? page : `${page}: ${heading}`;
  const positions = [query, ...query.split(/\s+/)].map((word) =>
    text.toLowerCase().indexOf(word.toLowerCase()),
  );
  const match = positions.find((position) => 0 <= position) ?? 0;
  const start = text.lastIndexOf(" ", match - excerptLength / 4) + 1;
  const end = start + excerptLength;
  const excerpt = document.createElement("p");
  excerpt.textContent = `${1 < start ? "…" : ""}${text.slice(start, end)}${end < text.length ? "…" : ""}`;
  const item = document.createElement("li");
  item.append(link, excerpt);
  return item;
}
