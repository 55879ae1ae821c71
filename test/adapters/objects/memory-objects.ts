/** A destination in memory, for tests with many objects. It counts the reads. */
import type { Objects } from "../../../src/ports/objects.ts";

export class MemoryObjects implements Objects {
  readonly title = "bucket";
  readonly objects = new Map<string, { readonly content: Buffer; readonly storedAt: number }>();
  now = 0;
  gets = 0;
  inFlightMax = 0;
  #inFlight = 0;

  async put(name: string, content: Buffer) {
    const before = this.objects.get(name);
    if (before) return before.content.equals(content) ? "there" : "differs";
    this.objects.set(name, { content: Buffer.from(content), storedAt: this.now });
    return "stored";
  }
  async get(name: string) {
    this.gets += 1;
    this.inFlightMax = Math.max(this.inFlightMax, ++this.#inFlight);
    await new Promise(setImmediate);
    this.#inFlight -= 1;
    const found = this.objects.get(name);
    return found ? Buffer.from(found.content) : null;
  }
  async list(prefix: string, _signal?: AbortSignal, start = "") {
    return [...this.objects]
      .filter(([name]) => name.startsWith(prefix) && start < name)
      .map(([name, { content, storedAt }]) => ({ name, bytes: content.length, storedAt }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }
  async remove(name: string) {
    this.objects.delete(name);
    return true;
  }
}
