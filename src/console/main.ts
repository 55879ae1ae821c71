/** The console, one page for operators on call: the file that the browser starts with. */
import { render, type VNode } from "preact";
import { useEffect } from "preact/hooks";
import { describeSpan } from "../core/model/primitives/describe.ts";
import { ActionDialog } from "./action-dialog.ts";
import { consumeUrlToken, decoded } from "./api-client.ts";
import { agentNow, Report, StatusIcon, tick, useSeconds } from "./components.ts";
import { Data } from "./data.ts";
import { Drills } from "./drills.ts";
import { connect, disconnect, type Feed, isLate, useFeed } from "./feed.ts";
import { html } from "./html.ts";
import { Incidents } from "./incidents.ts";
import { consumeLoginResponse, endLogin, LoginPage, UserMenu } from "./login.ts";
import { Now } from "./now.ts";
import { consolesIn, OtherConsoles, Waiting } from "./other-consoles.ts";
import { Plans } from "./plans.ts";
import { Services } from "./services.ts";
import { Traffic } from "./traffic.ts";

/** Name in the address -> title, and what it draws of `view`, `feed` and `focus`. */
const pages = {
  now: ["Now", Now],
  services: ["Services", Services],
  data: ["Data", Data],
  traffic: ["Traffic", Traffic],
  incidents: ["Incidents", Incidents],
  drills: ["Drills", Drills],
  plans: ["Plans", Plans],
} as const;
const names = Object.keys(pages) as readonly (keyof typeof pages)[];

function App(): VNode {
  const feed = useFeed();
  const { view } = feed;
  // The status can become stale without a message from the agent.
  useSeconds(() => String(isLate(feed)));
  // The focus: the id of an incident, the name of a service.
  const [, named, focus = ""] = location.hash.split("/");
  const page = names.find((name) => name === named) ?? "now";
  const [title, Page] = pages[page];
  useEffect(() => {
    document.title = view ? `${title} \u2013 ${view.topology} \u2013 Holdfast` : "Holdfast";
  }, [view?.topology, title]);
  return html`<header class="top">
      <a class="brand" href="#/now">Holdfast</a>
      <span class="topology">${view?.topology ?? ""}</span>
      <nav aria-label="Pages">${names.map(
        (name, index) =>
          html`<a key=${name} href=${`#/${name}`} aria-current=${name === page ? "page" : null} title=${`Key ${index + 1}`}>${pages[name][0]}</a>`,
      )}</nav>
      <a href="../manual/">Manual</a>
      <${Freshness} feed=${feed} />
      ${feed.me && html`<${UserMenu} me=${feed.me} />`}
    </header>
    <main class=${feed.problem !== "" && isLate(feed) ? "silent" : null}>
      <${Isolation} feed=${feed} />
      ${
        feed.isRefused
          ? html`<${LoginPage} refusal=${feed.problem} />`
          : view === null
            ? html`<${Waiting} isLoggingIn=${isLoggingIn} problem=${feed.problem} />`
            : html`${page !== "now" && html`<h1 class="hidden">${title}</h1>`}
                <${Report} since=${isLate(feed) ? (view.saidAt ?? agentNow() - (performance.now() - feed.at)) : null}><${Page} view=${view} feed=${feed} focus=${decoded(focus)} /><//>`
      }
    </main>
    ${view && html`<${ActionDialog} />`}`;
}

function Freshness({ feed }: { readonly feed: Feed }): VNode | null {
  useSeconds();
  const { view, at, isSlow, problem } = feed;
  if (view === null) return null;
  const isOld = isLate(feed);
  const age = describeSpan(Math.round((performance.now() - at) / 1_000) * 1_000);
  const old =
    isSlow && problem === "" ? `slow connection: ${age} old` : `no data from ${view.region} for ${age}`;
  const text = isOld ? old : `live from ${view.region}`;
  return html`<span class="fresh ${isOld ? "late" : ""}" role="status" title=${problem}>
    <${StatusIcon} tone=${isOld ? "bad" : "good"} />
    ${text}</span>`;
}

/** This agent is gone, or cut off: what it says is old, and others know more. */
function Isolation({ feed }: { readonly feed: Feed }): VNode | null {
  useSeconds();
  const { view, problem } = feed;
  if (view === null) return null;
  const isGone = problem !== "" && isLate(feed);
  const others = view.regions.filter(({ name, hasAgent }) => name !== view.region && hasAgent !== false);
  const isAlone = others.length > 0 && others.every(({ agentAlive }) => !agentAlive);
  if (!isGone && !isAlone && !view.isStoreLost) return null;
  const why = isGone
    ? `The agent of ${view.region} does not respond. This page shows its last report.`
    : isAlone
      ? `${view.region} reaches no other region: it is cut off, or all others have failed.`
      : `The control store does not answer the agent of ${view.region}, so this page may be out of date.`;
  const places = consolesIn(view);
  return html`<section class="isolation" role="alert"><${StatusIcon} tone="bad" /><div><b>${why}</b>
    ${places.length > 0 && html`<br /><${OtherConsoles} places=${places} withToken=${true} />`}</div></section>`;
}

const draw = () => render(html`<${App} />`, document.body);
addEventListener("hashchange", () => {
  // The user has opened a new address from "holdfast console" in this tab.
  if (consumeUrlToken()) connect();
  draw();
});
addEventListener("keydown", (event) => {
  const isTyping = (event.target as HTMLElement).closest("input, select, textarea, dialog") !== null;
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const page = names[Number(event.key) - 1];
  if (page) location.hash = `#/${page}`;
  if (event.key !== "/") return;
  event.preventDefault();
  document.querySelector<HTMLInputElement>("input[type=search]")?.focus();
});
setInterval(tick, 1_000);

consumeUrlToken();
const response = consumeLoginResponse();
let isLoggingIn = response !== "";
if (!isLoggingIn) connect();
draw();
if (isLoggingIn) {
  const problem = await endLogin(response);
  isLoggingIn = false;
  if (problem === "") connect();
  else disconnect(problem);
}
