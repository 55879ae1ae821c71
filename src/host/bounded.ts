/** Collections whose keys never stop arriving, such as the IDs of incidents. When full, they drop what was added longest ago. */

export class BoundedMap<K, V> extends Map<K, V> {
  readonly #sizeMax: number;

  constructor(sizeMax: number) {
    super();
    this.#sizeMax = sizeMax;
  }

  /** Setting a key again makes it the newest. */
  override set(key: K, value: V): this {
    this.delete(key);
    if (this.#sizeMax <= this.size) this.delete(this.keys().next().value as K);
    return super.set(key, value);
  }
}

export class BoundedSet<T> {
  readonly #items: BoundedMap<T, true>;

  constructor(sizeMax: number) {
    this.#items = new BoundedMap(sizeMax);
  }

  add(item: T): void {
    this.#items.set(item, true);
  }

  has(item: T): boolean {
    return this.#items.has(item);
  }
}
