/** Shared components: status icons, relative times, and commands to copy. */
import { createContext, type VNode } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Content, html } from "./html.ts";

export type Tone = "good" | "warn" | "bad" | "quiet";

const marks: Readonly<Record<Tone, readonly [name: string, shape: string]>> = {
  good: ["well", "M4.5 8.4l2.4 2.4 4.8-5.4"],
  warn: ["needs attention", "M8 4.2v4.6M8 11v.8"],
  bad: ["failing", "M5.2 5.2l5.6 5.6M10.8 5.2l-5.6 5.6"],
  quiet: ["unknown", "M5 8h6"],
};

const StaleSince = createContext<number | null>(null);

/**
 * The one way to show data that may be old. With `since`, the time of the agent's last report, everything inside is grey,
 * every icon says "unknown", and every card names that time.
 */
export function Report(props: { readonly since: number | null; readonly children?: Content }): VNode {
  const since = useStaleSince() ?? props.since;
  return html`<${StaleSince.Provider} value=${since}><div class=${since === null ? null : "stale"}>${props.children}</div><//>`;
}

/** Returns null while the data is current. */
export function useStaleSince(): number | null {
  return useContext(StaleSince);
}

export function Heading({ title }: { readonly title: string }): VNode {
  const since = useStaleSince();
  return html`<h2>${title}${since !== null && html` <span class="as-of">as it was at ${timeOf(since).slice(11)}</span>`}</h2>`;
}

/** An icon that does not depend on colour, with a label for screen readers. */
export function StatusIcon(props: { readonly tone: Tone; readonly title?: string }): VNode {
  const { tone, title } = useStaleSince() === null ? props : ({ tone: "quiet", title: undefined } as const);
  return html`<svg class="mark ${tone}" viewBox="0 0 16 16" role="img" aria-label=${title ?? marks[tone][0]}>
    <circle cx="8" cy="8" r="7.2" /><path d=${marks[tone][1]} />
  </svg>`;
}

/** Returns a function that re-renders a group of components, and the hook that subscribes to it. */
export function createRedrawGroup(): readonly [all: () => void, useRedraw: (textOf?: () => string) => void] {
  const parts = new Set<() => void>();
  // With `textOf`, the component re-renders only when that text changes.
  const useRedraw = (textOf?: () => string) => {
    const [, set] = useState<unknown>(textOf);
    const latest = useRef(textOf);
    latest.current = textOf;
    // An ordinary effect runs after the first paint, and would miss a quick response.
    useLayoutEffect(() => {
      const draw = () => set(latest.current?.() ?? {});
      parts.add(draw);
      return () => void parts.delete(draw);
    }, []);
  };
  return [() => parts.forEach((draw) => void draw()), useRedraw];
}

const [tick, useSeconds] = createRedrawGroup();

/** Re-renders all subscribed components together, once a second. */
export { tick, useSeconds };

let aheadMs = 0;

/** Returns the time by the agent's clock, which produced all timestamps. The browser's clock may be wrong. */
export function agentNow(): number {
  return Date.now() + aheadMs;
}

export function setAgentClock(saidAt: number): void {
  aheadMs = saidAt - Date.now();
}

/** Shows the age of the Unix time `at`, and re-renders when the text changes. */
export function Ago({ at }: { readonly at: number }): VNode {
  useSeconds(() => agoOf(at));
  return html`<time datetime=${new Date(at).toISOString()} title=${timeOf(at)}>${agoOf(at)}</time>`;
}

function agoOf(at: number): string {
  const ms = Math.max(0, agentNow() - at);
  return ms < 1_000 ? "now" : `${ageOf(ms)} ago`;
}

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const dayMs = 24 * hourMs;

/** Whole seconds, minutes, hours or days, on one line. */
export function ageOf(ms: number): string {
  if (ms < 2 * minuteMs) return `${Math.round(ms / 1_000)}\u00a0s`;
  if (ms < 2 * hourMs) return `${Math.floor(ms / minuteMs)}\u00a0min`;
  return ms < 2 * dayMs ? `${Math.floor(ms / hourMs)}\u00a0h` : `${Math.floor(ms / dayMs)}\u00a0days`;
}

/** 2026-12-22 06:25:07 UTC */
export function timeOf(at: number): string {
  return `${new Date(at).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}

/** Formats the ISO times in an agent's message like all others. The value of a command's flag stays as it is. */
export function readable(message: string): string {
  return message.replace(/(?<!--[\w-]+ )\b(\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)(?:\.\d+)?Z/g, "$1 $2 UTC");
}

/** The first `most` of a long list, and the button that shows the rest. */
export function useTruncatedList<T>(entries: readonly T[], most = 12): readonly [readonly T[], VNode | null] {
  const [isWhole, setWhole] = useState(false);
  if (isWhole || entries.length <= most) return [entries, null];
  const more = html`<button onClick=${() => setWhole(true)}>Show all ${entries.length}</button>`;
  return [entries.slice(0, most), more];
}

export function Command({ line }: { readonly line: string }): VNode {
  return html`<span class="command"><code>${line}</code> <${Copy} line=${line} /></span>`;
}

/** `isAlone` is for a command that is too long to show beside others. */
export function Copy({ line, isAlone }: { readonly line: string; readonly isAlone?: true }): VNode {
  const [isCopied, setCopied] = useState(false);
  const copy = async () => {
    // Pages without HTTPS have no clipboard.
    if (isSecureContext) await navigator.clipboard.writeText(line).catch(() => selectText(line));
    else selectText(line);
    setCopied(true);
    setTimeout(() => setCopied(false), 1_500);
  };
  return html`<button type="button" class=${isAlone ? null : "small"} title=${isAlone && line} onClick=${copy}>${isCopied ? "Copied" : isAlone ? "Copy the command" : "Copy"}</button>`;
}

function selectText(line: string): void {
  const area = document.createElement("textarea");
  area.value = line;
  // Nothing outside an open dialog can be selected.
  (document.querySelector("dialog[open]") ?? document.body).append(area);
  area.select();
  document.execCommand("copy");
  area.remove();
}

export function Card(props: {
  readonly title: string;
  readonly id?: string;
  readonly children?: Content;
}): VNode {
  return html`<section class="card" id=${props.id} aria-label=${props.title}><${Heading} title=${props.title} />${props.children}</section>`;
}

/** For `onInput` of a field. */
export const inputHandler = (set: (text: string) => void) => (event: InputEvent) =>
  set((event.target as HTMLInputElement).value);

export const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
