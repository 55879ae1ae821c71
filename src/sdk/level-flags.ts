/**
 * An OpenFeature provider that exposes degradation levels as flags. It does not import
 * `@openfeature/server-sdk`.
 *
 * - FLAG-1. A flag is evaluated at the current request's level, or outside a request at the last level
 *   received.
 * - FLAG-2. A level inherits unspecified flags from the level below. Levels above the highest one equal the
 *   highest.
 * - FLAG-3. Levels are ordered by routing table, so an edge with an older table changes nothing.
 * - FLAG-4. The edge decides whether a feature of the topology is on. The service's own levels define all
 *   other flags, and non-boolean values.
 */
import { onRequestContext, type RequestContext, requestContext } from "./context.ts";

type FlagValue = boolean | string | number | FlagObject | readonly FlagObject[] | null;
interface FlagObject {
  readonly [name: string]: FlagValue | readonly FlagValue[];
}

/** Name of a flag -> its value. */
export type Flags = Readonly<Record<string, FlagValue>>;

type Resolution<T> = Promise<{ value: T; variant: string; reason: string }>;
// biome-ignore lint/suspicious/noExplicitAny: what OpenFeature hands to its handlers is its own affair.
type Handler = (details?: any) => unknown;

/** The event emitter that OpenFeature requires of a provider. */
interface FlagEvents {
  emit(event: string, details?: object): void;
  addHandler(event: string, handler: Handler): void;
  removeHandler(event: string, handler: Handler): void;
  removeAllHandlers(event?: string): void;
  getHandlers(event: string): Handler[];
  setLogger(logger: unknown): FlagEvents;
}

export interface LevelFlags {
  readonly metadata: { readonly name: string };
  readonly runsOn: "server";
  readonly events: FlagEvents;
  /** The level outside of requests. */
  readonly level: number;
  /** Called by OpenFeature. Starts tracking the levels of requests. */
  initialize(): Promise<void>;
  onClose(): Promise<void>;
  /** Sets the level in a service that does not learn it from requests. */
  setLevel(level: number): void;
  resolveBooleanEvaluation(flag: string, fallback: boolean): Resolution<boolean>;
  resolveStringEvaluation(flag: string, fallback: string): Resolution<string>;
  resolveNumberEvaluation(flag: string, fallback: number): Resolution<number>;
  resolveObjectEvaluation<T>(flag: string, fallback: T): Resolution<T>;
}

/** OpenFeature turns `code` into its error code, and returns the caller's default value. */
class FlagError extends Error {
  readonly code: "FLAG_NOT_FOUND" | "TYPE_MISMATCH";

  constructor(code: FlagError["code"], message: string) {
    super(message);
    this.code = code;
  }
}

const noFlags: Flags = {};

/**
 * `levelFlags()`: the features of the topology. With flags of the service's own besides:
 * `levelFlags({ 0: { recommendations: true, search: "full" }, 1: { recommendations: false }, 2: { search: "basic" } })`
 */
export function levelFlags(levels: Readonly<Record<number, Flags>> = {}): LevelFlags {
  const table = expandLevels(levels);
  const events = flagEvents();
  let level = 0;
  let features: Flags = noFlags;
  let latestTable: readonly [epoch: number, generation: number] = [0, 0];
  let stop: () => void = () => undefined;

  const flagsAt = (at: number): Flags => table[Math.min(at, table.length - 1)] as Flags;

  function setLevel(next: number): void {
    if (!Number.isInteger(next) || next < 0)
      throw new RangeError(`level ${next}: a level must be 0, 1, 2, ...`);
    change(next, features);
  }

  function change(next: number, nextFeatures: Flags): void {
    const before = { ...flagsAt(level), ...features };
    const after = { ...flagsAt(next), ...nextFeatures };
    level = next;
    features = nextFeatures;
    const flagsChanged = [...new Set([...Object.keys(before), ...Object.keys(after)])].filter(
      (flag) => JSON.stringify(before[flag]) !== JSON.stringify(after[flag]),
    );
    if (0 < flagsChanged.length)
      events.emit("PROVIDER_CONFIGURATION_CHANGED", { flagsChanged, message: `level ${next}` });
  }

  function onContext(context: RequestContext): void {
    if (context.level === null) return;
    const [epoch, generation] = [context.epoch ?? 0, context.generation ?? 0];
    if (epoch < latestTable[0] || (epoch === latestTable[0] && generation < latestTable[1])) return;
    latestTable = [epoch, generation];
    // Equal headers parse to the same cached object, so comparing identities is enough.
    const edgeFlags = context.flags ?? noFlags;
    if (context.level !== level || edgeFlags !== features) change(context.level, edgeFlags);
  }

  function resolve(flag: string, hasType: (value: unknown) => boolean, typeName: string): FlagValue {
    const context = requestContext();
    // FLAG-4.
    const edgeFlags = context?.level == null ? features : (context.flags ?? noFlags);
    if (Object.hasOwn(edgeFlags, flag) && hasType(edgeFlags[flag])) return edgeFlags[flag] as FlagValue;
    const value = flagsAt(levelNow())[flag];
    if (value === undefined && Object.hasOwn(edgeFlags, flag))
      throw new FlagError("TYPE_MISMATCH", `the flag ${flag} is not a ${typeName}`);
    if (value === undefined) throw new FlagError("FLAG_NOT_FOUND", `no level names the flag ${flag}`);
    if (!hasType(value)) throw new FlagError("TYPE_MISMATCH", `the flag ${flag} is not a ${typeName}`);
    return value;
  }

  const levelNow = (): number => requestContext()?.level ?? level;
  const resolution = async <T>(flag: string, hasType: (value: unknown) => boolean, typeName: string) => ({
    value: resolve(flag, hasType, typeName) as T,
    variant: `level-${levelNow()}`,
    reason: "TARGETING_MATCH",
  });

  return {
    metadata: { name: "holdfast-levels" },
    runsOn: "server",
    events,
    get level() {
      return level;
    },
    async initialize() {
      stop();
      stop = onRequestContext(onContext);
    },
    async onClose() {
      stop();
    },
    setLevel,
    resolveBooleanEvaluation: (flag) => resolution(flag, (value) => typeof value === "boolean", "boolean"),
    resolveStringEvaluation: (flag) => resolution(flag, (value) => typeof value === "string", "text"),
    resolveNumberEvaluation: (flag) => resolution(flag, (value) => typeof value === "number", "number"),
    resolveObjectEvaluation: (flag) => resolution(flag, (value) => typeof value === "object", "object"),
  };
}

const levelsMax = 100;

/** FLAG-2: every level from 0 on, with all of its flags. */
function expandLevels(levels: Readonly<Record<number, Flags>>): readonly Flags[] {
  const named = Object.keys(levels).map(Number);
  const bad = named.find((level) => !Number.isInteger(level) || level < 0 || levelsMax < level);
  if (bad !== undefined) throw new RangeError(`level ${bad}: a level must be 0 to ${levelsMax}`);
  const all: Flags[] = [];
  for (let level = 0; level <= Math.max(0, ...named); level++) all.push({ ...all.at(-1), ...levels[level] });
  return all;
}

function flagEvents(): FlagEvents {
  const handlers = new Map<string, Handler[]>();
  const events: FlagEvents = {
    emit(event, details = {}) {
      for (const handler of [...(handlers.get(event) ?? [])]) {
        try {
          // OpenFeature's handlers may be asynchronous. Their errors must not fail the request.
          Promise.resolve(handler(details)).catch(() => undefined);
        } catch {
          // As above.
        }
      }
    },
    addHandler: (event, handler) => void handlers.set(event, [...(handlers.get(event) ?? []), handler]),
    removeHandler: (event, handler) =>
      void handlers.set(
        event,
        (handlers.get(event) ?? []).filter((one) => one !== handler),
      ),
    removeAllHandlers: (event) => (event === undefined ? handlers.clear() : void handlers.delete(event)),
    getHandlers: (event) => handlers.get(event) ?? [],
    setLogger: () => events,
  };
  return events;
}
