/** Bundles the console into one script, because each further file costs a round trip. */
import { join } from "node:path";
import { build, stop } from "esbuild";

/** `root`: the checkout. */
export async function consoleScript(root) {
  const { outputFiles } = await build({
    entryPoints: [join(root, "src", "console", "main.ts")],
    bundle: true,
    minify: true,
    format: "esm",
    target: "es2022",
    charset: "utf8",
    write: false,
  });
  // Otherwise esbuild's process keeps running.
  await stop();
  return outputFiles[0].text;
}
