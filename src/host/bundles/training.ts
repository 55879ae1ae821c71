/**
 * `node training.js BUNDLE CACHE ARGUMENT...` runs a bundled program until it exits, and writes its code cache to the file CACHE.
 * V8 compiles a function at its first call, so the cache has the functions that the run reached. See `code-caches.ts`.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import v8 from "node:v8";
import { cacheOf, compileBundle } from "./bundle.ts";
import { runBundle } from "./loader.ts";

const [file = "", cacheFile = ""] = process.argv.splice(2, 2);
const bundle = compileBundle(file, false);
// A cache records V8's flags, and the real program reads it before it changes them.
v8.setFlagsFromString = () => undefined;
process.execve = () => process.exit();
process.on("exit", () => writeFileSync(cacheFile, cacheOf(bundle)));
runBundle(bundle, join(file, "../../../"));
