/** Bundles each program with its libraries into one script, which `src/host/bundles/loader.ts` runs (ADR 0024). */
import { cpSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { crc32 } from "node:zlib";
import { type BuildOptions, build, type Plugin } from "esbuild";
import { lineMapFileOf } from "../../src/host/bundles/stack-traces.ts";
import { consoleScript } from "../console.ts";
import { lineMapOf } from "./line-map.ts";

/** The files that start as a process or a thread, through `programFile`. */
const programPatterns = [
  "src/**/{*-main,*-thread,thread}.ts",
  "src/{cli/cli,edge/main,edge/processes/worker,fencer/main,lab/reaper}.ts",
  "examples/{orders/main,shop/login,shop/recommendations,shop/storefront}.ts",
];

/** The servers and `status` get a bundle of their own, because reading one of all commands would be much of their start. */
const ownBundles = ["agent", "edge", "fencer", "run", "status"];

/** Large and rarely used. Each becomes a file of its own, which a program loads when it imports the library. */
const onDemand = [
  "@aws-sdk/credential-provider-node",
  "@azure/identity",
  "@azure/storage-blob",
  "age-encryption",
  "nodemailer",
  "openid-client",
];

const assets = ["src/cli/manual.txt", "src/console/style.css", "src/lab/drivers/clients"];

export interface BuildPlace {
  /** The checkout. */
  readonly root: string;
  /** A new directory for the build. */
  readonly directory: string;
  /** Whether the build will be the `dist` of a package, wherever that is installed. Otherwise it belongs to `root`. */
  readonly isPackaged: boolean;
}

/** Resolves with the bundled files, relative to the checkout. */
export async function buildPrograms(place: BuildPlace): Promise<readonly string[]> {
  const { root, directory } = place;
  const sources = globSync(programPatterns, { cwd: root }).sort();
  mkdirSync(join(directory, "programs"), { recursive: true });
  writeFileSync(join(directory, "package.json"), '{ "type": "commonjs" }\n');
  for (const source of sources) writeStarter(place, source);
  for (const asset of assets) cpSync(join(root, asset), join(directory, asset), { recursive: true });
  const inputs = await Promise.all([bundlePrograms(place, sources), bundleModules(place)]);
  const console = await consoleScript(root);
  writeFileSync(join(directory, "src/console/console.js"), console.text);
  // The manual's search has minisearch.
  return [...inputs.flat(), ...console.inputs, "node_modules/minisearch"];
}

/** `src/edge/main.ts` is `edge-main`. */
const nameOf = (source: string) => source.replace(/^src\/|\.ts$/g, "").replaceAll("/", "-");
const libraryFileOf = (name: string) => `library-${name.replace("@", "").replace("/", "-")}`;

function commonOptions({ root, directory }: BuildPlace) {
  return {
    absWorkingDir: root,
    outdir: join(directory, "programs"),
    bundle: true,
    platform: "node",
    format: "cjs",
    // koffi is native. Nothing installs or uses the others, which libraries try to load.
    external: ["koffi", "pg-native", "supports-color"],
    // A script that `node:vm` runs from a code cache cannot import.
    supported: { "dynamic-import": false },
    // Keeps the names of inputs relative, where `node_modules` is a link.
    preserveSymlinks: true,
    // Names stay, for stack traces and profiles. Node prints the whole line of an uncaught error.
    minifyWhitespace: true,
    lineLimit: 200,
    legalComments: "none",
    metafile: true,
    logLevel: "silent",
  } satisfies BuildOptions;
}

async function bundlePrograms(place: BuildPlace, sources: readonly string[]): Promise<readonly string[]> {
  const { outputFiles, metafile } = await build({
    ...commonOptions(place),
    entryPoints: [
      ...sources.map((source) => ({ in: `program:${source}`, out: nameOf(source) })),
      ...["help", ...ownBundles].map((command) => ({ in: `command:${command}`, out: `cli-${command}` })),
    ],
    define: { "import.meta": "importMeta" },
    banner: { js: '(function (require, importMeta) { "use strict"; const module = {};' },
    footer: { js: "return module.exports.finished; })" },
    sourcemap: "external",
    sourcesContent: false,
    write: false,
    plugins: [entryPoints(place.root), librariesOnDemand, withoutLocales],
  });
  const texts = new Map(outputFiles.map(({ path, text }) => [path, text]));
  for (const [file, text] of texts) {
    if (file.endsWith(".map")) continue;
    // esbuild leaves regular expressions as they are.
    const code = text.replace(
      /[^\0-\x7f]/g,
      (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`,
    );
    const map = JSON.parse(texts.get(`${file}.map`) as string) as { sources: string[]; mappings: string };
    const names = map.sources.map((source) =>
      /^\w+:/.test(source) ? source.replace(/^\w+:/, "") : relative(place.root, join(dirname(file), source)),
    );
    writeFileSync(file, code);
    writeFileSync(lineMapFileOf(file), lineMapOf({ checksum: crc32(code), sources: names }, map.mappings));
  }
  return includedFiles(metafile);
}

/** The files that Node loads by itself. */
async function bundleModules(place: BuildPlace): Promise<readonly string[]> {
  const { metafile } = await build({
    ...commonOptions(place),
    entryPoints: [
      { in: "./src/host/bundles/loader.ts", out: "loader" },
      { in: "./src/host/bundles/training.ts", out: "training" },
      ...onDemand.map((name) => ({ in: name, out: libraryFileOf(name) })),
    ],
  });
  return includedFiles(metafile);
}

function includedFiles({ outputs }: { outputs: Record<string, { inputs: object }> }): readonly string[] {
  return Object.values(outputs).flatMap(({ inputs }) => Object.keys(inputs));
}

/** A script has no top-level `await`, so each program's top level becomes an async function, on the same lines. */
function entryPoints(root: string): Plugin {
  return {
    name: "entry-points",
    setup(on) {
      on.onResolve({ filter: /^(program|command):/ }, ({ path }) => {
        const [namespace = "", name = ""] = path.split(":");
        return { namespace, path: name };
      });
      on.onLoad({ filter: /./, namespace: "program" }, ({ path }) => {
        const text = readFileSync(join(root, path), "utf8");
        const lastImport = [...text.matchAll(/^import [^;]*;/gm)].at(-1);
        const end = lastImport ? lastImport.index + lastImport[0].length : 0;
        const body = text.slice(end).replace(/^export (?=interface |type )/gm, "");
        const contents = `${text.slice(0, end)} export const finished = (async () => {${body}\n})();`;
        return { contents, loader: "ts", resolveDir: dirname(join(root, path)) };
      });
      on.onLoad({ filter: /./, namespace: "command" }, ({ path }) => {
        const commands =
          path === "help" ? "" : `${path}: () => import(${JSON.stringify(`./commands/${path}.ts`)})`;
        const contents = `import { runCommandLine } from "./command-line.ts";
          export const finished = runCommandLine({ ${commands} });`;
        return { contents, resolveDir: join(root, "src/cli") };
      });
    },
  };
}

const librariesOnDemand: Plugin = {
  name: "libraries-on-demand",
  setup(on) {
    on.onResolve({ filter: new RegExp(`^(${onDemand.join("|")})$`) }, ({ path }) => ({
      path: `./${libraryFileOf(path)}.js`,
      external: true,
      sideEffects: false,
    }));
  },
};

/** A third of zod is translations of its messages. It imports the English ones separately. */
const withoutLocales: Plugin = {
  name: "without-locales",
  setup: (on) => on.onLoad({ filter: /\/zod\/v4\/locales\/index\.js$/ }, () => ({ contents: "export {};" })),
};

/** Installed units, the chart and the running processes of the previous release name these paths. */
function writeStarter({ root, directory, isPackaged }: BuildPlace, source: string): void {
  const file = join(directory, source.replace(/\.ts$/, ".js"));
  const bundle = source === "src/cli/cli.ts" ? commandBundle : JSON.stringify(nameOf(source));
  const packageDirectory = isPackaged ? 'join(build, "../")' : JSON.stringify(join(root, "/"));
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(
    file,
    `const { join } = require("node:path");
const build = join(__dirname, "${relative(dirname(file), directory)}");
const bundle = ${bundle};
require(join(build, "programs/loader.js")).runProgram(join(build, "programs", bundle + ".js"), ${packageDirectory});
`,
  );
}

/** An expression that chooses the smallest bundle for the arguments. The bundle of all commands serves any. */
const commandBundle = `((first, second) => {
  if (["--help", "-h", "--version", "-V"].includes(first)) return "cli-help";
  const command = first === "server" && second !== "status" ? second : first;
  return ${JSON.stringify(ownBundles)}.includes(command) ? "cli-" + command : "cli-cli";
})(...process.argv.slice(2))`;
