/** Runs several test files in one process, one after the other. Each is a suite, so its hooks apply only to its own tests. */
import { flushCompileCache } from "node:module";
import { resolve } from "node:path";
import { suite } from "node:test";
import { pathToFileURL } from "node:url";

// If the event loop becomes empty, as while a test waits for `AbortSignal.timeout`, Node reports no later suite, even a failing one.
const keepAlive = setInterval(() => undefined, 3_600_000);
for (const file of process.env.HOLDFAST_TEST_FILES?.split("\n") ?? []) {
  await suite(file, async () => {
    await import(pathToFileURL(resolve(file)).href);
    // Other processes would otherwise compile the same modules until this one exits.
    flushCompileCache();
  });
  // Synchronous tests never yield, so their results would be lost if a later file hangs.
  await new Promise(setImmediate);
}
clearInterval(keepAlive);
