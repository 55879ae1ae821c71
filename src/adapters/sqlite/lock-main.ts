/** `node lock-main.ts PATH FOR_MS` prints `locked` when it holds the lock of a store, and `released` when it has released it. */
import { lockStore } from "./lock.ts";

const [path, forMs] = process.argv.slice(2);
if (path === undefined || forMs === undefined) {
  console.error("usage: node lock-main.ts PATH FOR_MS");
  process.exit(2);
}
await lockStore(path, { forMs: Number(forMs), onLocked: () => console.log("locked") });
console.log("released");
