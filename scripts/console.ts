/** Bundles the console into one script, because each further file costs a round trip. */
import { join } from "node:path";
import { build, stop } from "esbuild";

/** `root`: the checkout. `inputs` are the bundled files, relative to it. */
export async function consoleScript(root: string): Promise<{ text: string; inputs: readonly string[] }> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    preserveSymlinks: true,
    metafile: true,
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
  return { text: outputFiles[0]?.text ?? "", inputs: Object.keys(metafile.inputs) };
}
