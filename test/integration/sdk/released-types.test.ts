/** Code that was typed against the last release's SDK compiles against this one. */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { lastRelease } from "../../../scripts/release/stages.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));

/** Generic types are compared with these arguments. */
const typeArguments: Readonly<Record<string, string>> = {
  Asked: "<Request>",
  Route: "<PoolClient, Request>",
  AsyncRoute: "<PoolClient, Request>",
  WebRoute: "<PoolClient>",
  Work: "<PoolClient>",
  Idempotency: "<PoolClient>",
  IdempotencyOptions: "<PoolClient>",
};

/** Services only receive these, so a release may add fields. */
const onlyReceived = ["RequestContext", "EdgeTold", "LevelFlags"];

/** Each function must still fit its old type. Each type must fit in both directions: services pass values in, and read them. */
function checksOf(index: string): readonly string[] {
  const exported = [...index.matchAll(/^export (type )?\{([^}]*)\}/gm)].flatMap(([, allTypes, names = ""]) =>
    [...names.matchAll(/(type )?(\w+)/g)].map(([, type, name = ""]) => ({
      name,
      isType: !!(allTypes ?? type),
    })),
  );
  assert.ok(exported.some(({ name }) => name === "SqlSession"));
  return exported.flatMap(({ name, isType }) => {
    if (!isType) return [`export const ${name}: typeof old.${name} = now.${name};`];
    const type = name + (typeArguments[name] ?? "");
    const passed = `export const pass${name} = (value: old.${type}): now.${type} => value;`;
    const read = `export const read${name} = (value: now.${type}): old.${type} => value;`;
    return onlyReceived.includes(name) ? [read] : [passed, read];
  });
}

test("the types of the last release's SDK still fit", (t) => {
  const folder = temporaryDirectory(t);
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
  const input = execFileSync("git", ["archive", lastRelease, "src/sdk"], { cwd: root, maxBuffer: 2 ** 26 });
  execFileSync("tar", ["-x", "-C", folder], { input });
  const lines = [
    'import type { PoolClient } from "pg";',
    'import type * as old from "./src/sdk/sdk.ts";',
    `import * as now from ${JSON.stringify(join(root, "src/sdk/sdk.ts"))};`,
    ...checksOf(readFileSync(join(folder, "src/sdk/sdk.ts"), "utf8")),
  ];
  writeFileSync(join(folder, "check.ts"), lines.join("\n"));
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module" }));
  const config = {
    extends: join(root, "tsconfig.json"),
    include: ["check.ts"],
    compilerOptions: { rootDir: "/" },
  };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(config));
  const { status, stdout } = spawnSync(join(root, "node_modules/.bin/tsc"), ["-p", folder], {
    encoding: "utf8",
  });
  assert.equal(status, 0, stdout);
});
