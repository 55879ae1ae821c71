/** Compiles the package into `dist`. A checkout runs its sources, and does not use `dist`. */
import { execFileSync } from "node:child_process";
import {
  cpSync,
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

// `npm run check` checks the types. Old output is removed, or renamed files would be packed twice.
rmSync(join(root, "dist"), { recursive: true, force: true });
execFileSync(tsc, ["-p", join(root, "tsconfig.build.json"), "--noCheck"], { stdio: "inherit" });
await buildSdk(join(root, "dist", "sdk"));
for (const file of [
  "src/adapters/etcd/generated/etcd_pb.js",
  "src/lab/drivers/clients",
  "src/console/style.css",
  "src/cli/manual.txt",
])
  cpSync(join(root, file), join(root, "dist", file), { recursive: true });
// Imported late, because `npm ci` may only just have installed it.
const { consoleScript } = await import("./console.mjs");
writeFileSync(join(root, "dist", "src", "console", "console.js"), await consoleScript(root));
const manual = execFileSync(process.execPath, [join(root, "scripts", "manual-site.ts")], {
  cwd: root,
  maxBuffer: 32 * 1024 * 1024,
});
writeFileSync(join(root, "dist", "src", "console", "manual.json"), manual);
// The licenses of the bundled libraries.
for (const file of ["preact/LICENSE", "htm/LICENSE", "minisearch/LICENSE.txt"])
  cpSync(join(root, "node_modules", file), join(root, "dist", "src", "console", file));
await (await import("./bundle-zod.mjs")).bundleZod(root);
await (await import("./bundle-edge.mjs")).bundleEdge(root);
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
