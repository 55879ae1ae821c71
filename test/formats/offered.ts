/**
 * The names that programs can rely on in a checkout: commands and flags, routes with their fields, fields and words of `holdfast.yaml`, the
 * SDK, metrics, error and exit codes.
 *
 * At a release, `node test/formats/offered.ts CHECKOUT` writes those that its manual shows to `released.txt`.
 */
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { Command } from "commander";

/** A location, such as a command or an object in a response -> its names. */
export type Offered = Map<string, Set<string>>;
type Add = (place: string, names: Iterable<string>) => void;
// biome-ignore lint/suspicious/noExplicitAny: JSON Schema and OpenAPI of any version of ours
type Json = any;

const releasedFile = new URL("released.txt", import.meta.url);

export async function offeredBy(root: string): Promise<Offered> {
  const offered: Offered = new Map();
  const add: Add = (place, names) => {
    for (const name of names) offered.set(place, (offered.get(place) ?? new Set<string>()).add(name));
  };
  const load = (file: string) => import(join(root, "src", file));
  const textsOf = (...files: string[]) =>
    globSync(files, { cwd: join(root, "src") }).map((file) => readFileSync(join(root, "src", file), "utf8"));

  const program = new Command("holdfast");
  for (const file of globSync("cli/commands/*.ts", { cwd: join(root, "src") }))
    (await load(file)).register?.(program);
  addCommand(add, "holdfast", program);
  addRoutes(add, await (await load("agent/api/routes.ts")).openApi());
  const { definitions } = (await load("core/config/json-schema.ts")).topologySchema();
  for (const [kind, schema] of Object.entries(definitions)) addSchema(add, `kind ${kind}`, schema, {});

  const [sdk = ""] = textsOf("sdk/sdk.ts");
  for (const [, list = ""] of sdk.matchAll(/^export (?:type )?\{([^}]*)\}/gm))
    add("sdk", list.match(/\b(?!type\b)\w+/g) ?? []);
  for (const text of textsOf("agent/telemetry/metrics.ts", "edge/**/metrics.ts"))
    add("metrics", text.match(/\bholdfast_\w+(?=[":])/g) ?? []);
  add("errors", Object.keys((await load("core/model/error-code.ts")).errorCodes));
  add(
    "exit codes",
    Object.entries((await load("cli/exit.ts")).exit).map((pair) => pair.join("=")),
  );
  return offered;
}

export function released(): Offered {
  const lines = readFileSync(releasedFile, "utf8").trimEnd().split("\n");
  return new Map(
    lines.map((line) => {
      const [place = "", names = ""] = line.split("\t");
      return [place, new Set(names.split(" "))];
    }),
  );
}

function addCommand(add: Add, place: string, command: Command): void {
  for (const { long, short, argChoices = [] } of command.options) {
    add(
      place,
      [long, short].flatMap((flag) => flag ?? []),
    );
    add(`${place} ${long}`, argChoices);
  }
  for (const child of command.commands) {
    add(place, [child.name(), ...child.aliases()]);
    addCommand(add, `${place} ${child.name()}`, child);
  }
}

function addRoutes(add: Add, document: Json): void {
  for (const [path, methods] of Object.entries<Json>(document.paths))
    for (const [method, { parameters = [], requestBody, responses }] of Object.entries<Json>(methods)) {
      const place = `${method.toUpperCase()} ${path}`;
      add(place, [...parameters.map(({ name }: Json) => name), ...Object.keys(responses)]);
      const bodies = { takes: requestBody, ...responses };
      for (const [what, body] of Object.entries<Json>(bodies))
        addSchema(add, `${place} ${what}`, body?.content?.["application/json"]?.schema, document);
    }
}

function addSchema(add: Add, place: string, schema: Json, document: Json, above: Json[] = []): void {
  if (typeof schema !== "object" || schema === null || above.includes(schema)) return;
  const inside = (inner: Json, step = "") =>
    addSchema(add, place + step, inner, document, [...above, schema]);
  const path: string[] | undefined = schema.$ref?.split("/").slice(1);
  if (path) inside(path.reduce((part, key) => part?.[key], document));
  const words = [...(schema.enum ?? []), ...("const" in schema ? [schema.const] : [])];
  add(place, [...Object.keys(schema.properties ?? {}), ...words.map((word) => `=${word}`)]);
  for (const [name, inner] of Object.entries(schema.properties ?? {})) inside(inner, `.${name}`);
  for (const inner of [schema.anyOf, schema.oneOf, schema.allOf].flat()) inside(inner);
  inside(schema.items, "[]");
  inside(schema.additionalProperties, ".*");
}

if (import.meta.main) {
  const root = resolve(process.argv[2] ?? ".");
  const pages = globSync(["README.md", "docs/{guide,concepts,reference}/*.md"], { cwd: root });
  const manual = pages.map((page) => readFileSync(join(root, page), "utf8")).join("\n");
  const words = new Set(manual.match(/[\w-]+/g));
  // An exit code is `NAME=NUMBER`, and the manual has only the number. A value is `=WORD`.
  const isShown = (name: string) =>
    (name.replace(/.*=/, "").match(/[\w-]+/g) ?? []).every((word) => words.has(word));
  // For the API, the manual refers to /v1/openapi.json.
  const isRoute = (place: string) => /^[A-Z]+ \//.test(place);
  const lines = [...(await offeredBy(root))]
    .map(
      ([place, names]) =>
        `${place}\t${[...names]
          .filter((name) => isRoute(place) || isShown(name))
          .sort()
          .join(" ")}\n`,
    )
    .filter((line) => !line.endsWith("\t\n"));
  writeFileSync(releasedFile, lines.sort().join(""));
}
