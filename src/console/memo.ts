/** Most of what an agent tells is what it told before: the same values stay, and what shows them is not drawn again. */
import { Component, type ComponentChildren, type ComponentType, h, type VNode } from "preact";

/**
 * `now`, in which each part that equals the one before is that very object: then `===` tells what has changed.
 * Both are parsed JSON, and `now` belongs to nobody else yet.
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
