/** Overrides some members of an object with a proxy. `instanceof` and private fields keep working. */
export function overlay<T extends object>(target: T, overrides: Readonly<Record<PropertyKey, unknown>>): T {
  return new Proxy(target, {
    get(_target, name) {
      if (Object.hasOwn(overrides, name)) return overrides[name];
      const value: unknown = Reflect.get(target, name);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}
