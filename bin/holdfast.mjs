#!/usr/bin/env node
// Starts the command line: the compiled files where the package is installed, and the sources in a checkout.
// Node 12 must read this file to its end, or the person on an old Node sees a syntax error and not what to do.
import { existsSync, statSync } from "node:fs";
import module from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(
    `holdfast needs Node 26 or newer, and this is ${process.versions.node} (${process.execPath}). Install it (https://nodejs.org), or Holdfast's Debian package, which brings its own.`,
  );
  process.exit(1);
}

// Files are compiled once: from the second on a command answers in half the time. Only in a home that is this user's own
// (`sudo` may leave another's), since what stands there is run.
const { HOME, NODE_COMPILE_CACHE } = process.env;
const isOwnHome = HOME && existsSync(HOME) && process.getuid && statSync(HOME).uid === process.getuid();
const compileCache = NODE_COMPILE_CACHE || (isOwnHome && join(HOME, ".cache", "holdfast"));
if (compileCache) module.enableCompileCache(compileCache);

const root = join(dirname(fileURLToPath(import.meta.url)), "..");
const sources = join(root, "src", "cli", "cli.ts");
void import(existsSync(sources) ? sources : join(root, "dist", "src", "cli", "cli.js"));
