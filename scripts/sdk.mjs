/**
 * Builds the SDK: one CommonJS file, an ES module that re-exports it, and types for both. `scripts/build.mjs` ships it as
 * `holdfast/sdk`. Run directly (`npm run pack:sdk`), this script packs `@holdfast/sdk` into the current directory.
 */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));

/** Does not empty `folder`, which must be new or hold only an earlier build. */
export async function buildSdk(folder) {
  const project = join(root, "src/sdk/tsconfig.json");
  const tsc = join(root, "node_modules/.bin/tsc");
  execFileSync(tsc, ["-p", project, "--noCheck", "--outDir", folder], { stdio: "inherit" });
  removePrivateTypes(folder);
  // Imported late, because `npm ci` may only just have installed it.
  const { build } = await import("esbuild");
  const file = join(folder, "sdk.js");
  await build({
    entryPoints: [join(root, "src/sdk/sdk.ts")],
    // The bundle's comments name each source relative to this directory.
    absWorkingDir: root,
    outfile: file,
    bundle: true,
    platform: "node",
    format: "cjs",
    target: "node18",
    logLevel: "warning",
  });
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "commonjs" }));
  // One copy for both kinds of modules: they share what the SDK keeps in memory.
  const names = Object.keys(createRequire(import.meta.url)(file));
  writeFileSync(join(folder, "sdk.mjs"), `export {\n  ${names.join(",\n  ")}\n} from "./sdk.js";\n`);
  writeFileSync(join(folder, "sdk.d.mts"), `export * from "./sdk.js";\n`);
}

/** The compiler declares every module, although users can import only what `sdk.d.ts` refers to. */
function removePrivateTypes(folder) {
  const reached = new Set(["sdk.d.ts"]);
  for (const file of reached)
    for (const [, name] of readFileSync(join(folder, file), "utf8").matchAll(/"\.\/([\w-]+)\.ts"/g))
      reached.add(`${name}.d.ts`);
  for (const file of readdirSync(folder))
    if (file.endsWith(".d.ts") && !reached.has(file)) rmSync(join(folder, file));
}

async function pack() {
  const { version, license } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const folder = mkdtempSync(join(tmpdir(), "holdfast-sdk-"));
  try {
    await buildSdk(folder);
    const own = JSON.parse(readFileSync(join(root, "scripts/sdk-package.json"), "utf8"));
    const written = { name: "@holdfast/sdk", version, license, ...own };
    writeFileSync(join(folder, "package.json"), `${JSON.stringify(written, null, 2)}\n`);
    cpSync(join(root, "LICENSE"), join(folder, "LICENSE"));
    // Links point to pages that are not in this package.
    const guide = readFileSync(join(root, "docs/guide/sdk.md"), "utf8");
    writeFileSync(join(folder, "README.md"), guide.replace(/\[([^\]]+)\]\((?!https?:|#)[^)]*\)/g, "$1"));
    execFileSync("npm", ["pack", folder, "--loglevel", "error"], { stdio: "inherit" });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await pack();
