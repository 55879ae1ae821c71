/**
 * Most of an agent's updates repeat earlier data. Unchanged values are reused, so that their components are
 * not rendered again.
 */
import { Component, type ComponentChildren, type ComponentType, h, type VNode } from "preact";

/**
 * Returns `now` with each unchanged part replaced by the previous object, so that `===` detects changes. Both
 * are parsed JSON, and `now` must not be shared yet.
 */
export function reuseUnchanged<T>(before: unknown, now: T): T {
  if (before === now || !isObject(before) || !isObject(now)) return now;
  const names = Object.keys(now);
  const parts: Record<string, unknown> = now;
  let isEqual = Array.isArray(before) === Array.isArray(now) && names.length === Object.keys(before).length;
  for (const name of names) {
    const kept = Object.hasOwn(before, name) ? reuseUnchanged(before[name], now[name]) : now[name];
    if (kept !== now[name]) parts[name] = kept;
    isEqual &&= Object.hasOwn(before, name) && kept === before[name];
  }
  return isEqual ? (before as T) : now;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

/** A part of the page that is drawn again only when one of its properties is another one, or by its own hooks. */
export function memo<P extends object>(draw: (props: P) => VNode | null): ComponentType<P> {
  return class extends Component<P> {
    override shouldComponentUpdate(next: Readonly<P>): boolean {
      const props = this.props as Readonly<P>;
      return (Object.keys(next) as (keyof P)[]).some((name) => next[name] !== props[name]);
    }
    override render(): ComponentChildren {
      return h(draw, this.props as P);
    }
  };
}
