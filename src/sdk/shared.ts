/**
 * Process-wide singletons. Bundlers, or mixing `import` and `require`, can load several copies of this
 * package, which must share their state.
 */
export function shared<T>(name: string, make: () => T): T {
  const all = globalThis as unknown as Record<symbol, T | undefined>;
  const key = Symbol.for(`holdfast.sdk.${name}`);
  all[key] ??= make();
  return all[key];
}
