/**
 * `AbortSignal.any` for signals that live as long as the process.
 *
 * Node 20 keeps an entry in each source for every combined signal, and never removes it (nodejs/node#55351). A source that
 * is used often is therefore replaced by a relay, and the relay by a new one, so that its entries are collected with it.
 */

const usesPerRelay = 32;

interface Relays {
  uses: number;
  current: AbortController | null;
  /** Earlier relays stay alive only through the combined signals that depend on them. */
  all: WeakRef<AbortController>[];
}

const relaysBySource = new WeakMap<AbortSignal, Relays>();
/** Keeps a combined signal's sources and relays alive, because Node refers to them only weakly. */
const dependencies = new WeakMap<AbortSignal, readonly object[]>();

/** A signal that aborts as soon as one of `sources` does, with its reason. */
export function anySignal(sources: readonly AbortSignal[]): AbortSignal {
  const relays = sources.map(relayFor);
  const combined = AbortSignal.any(sources.map((source, index) => relays[index]?.signal ?? source));
  dependencies.set(combined, [...sources, ...relays.filter((relay) => relay !== null)]);
  return combined;
}

/** Returns null while the source can be used directly. */
function relayFor(source: AbortSignal): AbortController | null {
  if (source.aborted) return null;
  const relays = relaysBySource.get(source) ?? { uses: 0, current: null, all: [] };
  relaysBySource.set(source, relays);
  if (++relays.uses % usesPerRelay !== 0) return relays.current;
  if (relays.current === null)
    source.addEventListener("abort", () => {
      for (const relay of relays.all) relay.deref()?.abort(source.reason);
    });
  relays.current = new AbortController();
  relays.all = [...relays.all.filter((relay) => relay.deref()), new WeakRef(relays.current)];
  return relays.current;
}
