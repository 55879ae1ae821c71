/**
 * Process-wide singletons. Bundlers, or mixing `import` and `require`, can load several copies of this
 * package, which must share their state.
 */
export function processSingleton<T>(name: string, create: () => T): T {
  const registry = globalThis as unknown as Record<symbol, T | undefined>;
  const key = Symbol.for(`holdfast.sdk.${name}`);
  registry[key] ??= create();
  return registry[key];
}
