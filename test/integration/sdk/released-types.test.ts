/** Code that was typed against a released SDK compiles against this one. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const released = join(root, "test/sdk/released");

/** Generic types are compared with these arguments. */
const typeArguments: Readonly<Record<string, string>> = {
  Asked: "<Request>",
  Route: "<PoolClient, Request>",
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

test("the types of every released SDK still fit", (t) => {
  const folder = temporaryDirectory(t);
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
  const versions = readdirSync(released).map((file) => file.replace(/\.txt$/, ""));
  assert.ok(versions.length > 0);
  for (const version of versions) {
    mkdirSync(join(folder, version));
    const [, ...parts] = readFileSync(join(released, `${version}.txt`), "utf8").split(/^=== (\S+)\n/m);
    for (let at = 0; at < parts.length; at += 2)
      writeFileSync(join(folder, version, `${parts[at]}`), `${parts[at + 1]}`);
    const lines = [
      'import type { PoolClient } from "pg";',
      'import type * as old from "./sdk.js";',
      `import * as now from ${JSON.stringify(join(root, "src/sdk/sdk.ts"))};`,
      ...checksOf(readFileSync(join(folder, version, "sdk.d.ts"), "utf8")),
      "export const own = (connect: () => Promise<old.SqlSession>) => now.createIdempotency({ connect });",
      'export const listen = (session: now.SqlSession) => session.on?.("end", () => undefined);',
    ];
    writeFileSync(join(folder, version, "check.ts"), lines.join("\n"));
  }
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module" }));
  const config = {
    extends: join(root, "tsconfig.json"),
    include: ["*/check.ts"],
    compilerOptions: { rootDir: "/" },
  };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(config));
  const { status, stdout } = spawnSync(join(root, "node_modules/.bin/tsc"), ["-p", folder], {
    encoding: "utf8",
  });
  assert.equal(status, 0, stdout);
});
