/** Gives the compiled code zod as one module. Installed, it takes 8 MB, and each process would load 95 of its files. */
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";

/** `root`: the checkout, with a compiled `dist`. The `imports` of package.json map `#zod` to the bundle. */
export async function bundleZod(root) {
  const dist = join(root, "dist");
  for (const path of readdirSync(dist, { recursive: true }).filter((name) => name.endsWith(".js"))) {
    const code = readFileSync(join(dist, path), "utf8");
    writeFileSync(join(dist, path), code.replace(/^(import .* from )"zod";$/gm, '$1"#zod";'));
  }
  await build({
    absWorkingDir: root,
    stdin: { contents: 'export { z } from "zod";', resolveDir: root },
    outfile: join(dist, "zod", "index.js"),
    bundle: true,
    platform: "node",
    format: "esm",
  });
  cpSync(join(root, "node_modules", "zod", "LICENSE"), join(dist, "zod", "LICENSE"));
}
