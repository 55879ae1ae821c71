/** Replaces the compiled programs of an edge with bundles: resolving and loading their 370 modules took most of a restart. */
import { join } from "node:path";
import { build, stop } from "esbuild";

const programs = ["main", "processes/worker", "table/reading-thread", "dns/dns-thread"];

/** `root`: the checkout, with a compiled `dist`. */
export async function bundleEdge(root) {
  const directory = join(root, "dist", "src", "edge");
  await build({
    absWorkingDir: root,
    entryPoints: programs.map((name) => join(directory, `${name}.js`)),
    outdir: directory,
    allowOverwrite: true,
    bundle: true,
    // Dynamic imports stay lazy. Shared chunks are as deep in `dist` as `host/program-file.js`, which finds the package from there.
    splitting: true,
    platform: "node",
    format: "esm",
    packages: "external",
    external: ["#zod"],
  });
  await stop();
}
