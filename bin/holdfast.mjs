#!/usr/bin/env node
// Starts the command line: the bundles where the package is installed, and the sources or a build of them in a checkout.
// Node 12 must read this file to its end, or the person on an old Node sees a syntax error and not what to do.

if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(
    `holdfast needs Node 26 or newer, and this is ${process.versions.node} (${process.execPath}). Install it (https://nodejs.org), or Holdfast's Debian package, which brings its own.`,
  );
  process.exit(1);
}

// An `import` of a built-in module reads all its exports, which loads parts of Node that the command does not need.
const builtIn = process.getBuiltinModule;
const { existsSync, statSync } = builtIn("node:fs");
const { createRequire, enableCompileCache } = builtIn("node:module");
const { join } = builtIn("node:path");

const inPackage = (path) => join(import.meta.dirname, "..", path);
if (existsSync(inPackage("src/cli/cli.ts"))) {
  // Sources are compiled once: from the second on a command answers in half the time. Only in a home that is this user's own
  // (`sudo` may leave another's), since what stands there is run.
  const { HOME, NODE_COMPILE_CACHE } = process.env;
  const isOwnHome = HOME && existsSync(HOME) && process.getuid && statSync(HOME).uid === process.getuid();
  const compileCache = NODE_COMPILE_CACHE || (isOwnHome && join(HOME, ".cache", "holdfast"));
  if (compileCache) enableCompileCache(compileCache);
  void import("../scripts/launch.ts");
} else createRequire(import.meta.url)(inPackage("dist/src/cli/cli.js"));
