/** Builds the package into `dist`. A checkout never runs `dist`: see `build/checkout.ts`. */
import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { writeLicenses } from "./build/licenses.ts";
import { buildSdk } from "./sdk.mjs";

const root = realpathSync(fileURLToPath(new URL("..", import.meta.url)));
const { env } = process;
const isGlobal = env.npm_config_global === "true";

// `npm pack` runs this before and after: see the end.
if (env.npm_lifecycle_event === "postpack") {
  rename("prepared", "prepare");
  process.exit();
}
// `npm ci` is for work in a checkout. Other installations, such as from a git URL, need the compiled files.
if (env.npm_command === "ci") process.exit();
// `npm install -g GIT_URL` first installs its clone globally, too (npm/cli#8440), and prepares it only then.
if (isGlobal && env._PACOTE_NO_PREPARE_) process.exit();
if (isGlobal) undoLink();

const tsc = join(root, "node_modules", ".bin", "tsc");
if (!existsSync(tsc))
  execFileSync(process.execPath, [env.npm_execpath, "ci", "--ignore-scripts", "--no-audit", "--no-fund"], {
    cwd: root,
    env: { ...env, npm_config_global: "false", npm_config_location: "project" },
    stdio: "inherit",
  });

// Old output is removed, or renamed files would be packed twice.
const directory = join(root, "dist");
rmSync(directory, { recursive: true, force: true });
// Imported late, because `npm ci` may only just have installed esbuild.
const { buildPrograms } = await import("./build/programs.ts");
writeLicenses(root, directory, await buildPrograms({ root, directory, isPackaged: true }));
await buildSdk(join(directory, "sdk"));
const manual = execFileSync(process.execPath, [join(root, "scripts", "manual-site.ts")], {
  cwd: root,
  maxBuffer: 32 * 1024 * 1024,
});
writeFileSync(join(directory, "src", "console", "manual.json"), manual);
// A packed `prepare` never runs, but npm warns of it at each installation.
if (env.npm_lifecycle_event === "prepack") rename("prepare", "prepared");

/** Writes atomically, because other processes may read the file meanwhile. */
function rename(script, name) {
  const file = join(root, "package.json");
  writeFileSync(`${file}.tmp`, readFileSync(file, "utf8").replace(`"${script}": `, `"${name}": `));
  renameSync(`${file}.tmp`, file);
}

/**
 * The first installation left a link to the clone where the package is about to be unpacked: it would go into the clone, and with
 * it. Nothing else is unpacked before, since the package has a bundled dependency.
 */
function undoLink() {
  const place = join(env.npm_config_global_prefix, "lib", "node_modules", "holdfast");
  try {
    if (realpathSync(resolve(dirname(place), readlinkSync(place))) !== root) return;
  } catch {
    return;
  }
  rmSync(place);
  mkdirSync(place);
}
