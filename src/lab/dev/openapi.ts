/** Generates requests from a service's OpenAPI 3 or Swagger 2 document. */
import type { RequestTemplate } from "./request-template.ts";

/** The document's default paths in FastAPI, Spring, NestJS and ASP.NET, and other common ones. */
export const openApiPaths = [
  "/openapi.json",
  "/swagger.json",
  "/v3/api-docs",
  "/api-docs",
  "/api-json",
  "/docs/json",
  "/api/openapi.json",
  "/api/v1/openapi.json",
  "/swagger/v1/swagger.json",
];

type Json = Readonly<Record<string, unknown>>;
const depthMax = 5;

/** Skips routes with path parameters, because no valid IDs are known yet. */
export function templatesIn(document: unknown): readonly RequestTemplate[] {
  const root = objectOf(document);
  const prefix = typeof root.basePath === "string" ? root.basePath.replace(/\/$/, "") : serverPath(root);
  return Object.entries(objectOf(root.paths)).flatMap(([path, item]) =>
    path.includes("{")
      ? []
      : Object.entries(objectOf(item)).flatMap(([method, operation]): readonly RequestTemplate[] => {
          const definition = objectOf(operation);
          const query = queryOf(definition, root);
          if (method === "get")
            return [{ method: "GET", path: prefix + path + query, headers: {}, body: null }];
          const schema = bodyOf(definition);
          if (method !== "post" || schema === null) return [];
          const body = JSON.stringify(exampleOf(schema, root, 0));
          return [
            {
              method: "POST",
              path: prefix + path + query,
              headers: { "content-type": "application/json" },
              body,
            },
          ];
        }),
  );
}

/** Lists the routes that accept file uploads, such as `POST /photos`. */
export function uploadsIn(document: unknown): readonly string[] {
  const root = objectOf(document);
  return Object.entries(objectOf(root.paths)).flatMap(([path, item]) =>
    Object.entries(objectOf(item))
      .filter(([, operation]) =>
        JSON.stringify(objectOf(operation).requestBody ?? {}).includes("multipart/form-data"),
      )
      .map(([method]) => `${method.toUpperCase()} ${serverPath(root)}${path}`),
  );
}

function serverPath(root: Json): string {
  const [server] = Array.isArray(root.servers) ? root.servers : [];
  const url = textOf(objectOf(server).url);
  return URL.canParse(url, "http://here.invalid")
    ? new URL(url, "http://here.invalid").pathname.replace(/\/$/, "")
    : "";
}

function queryOf(operation: Json, root: Json): string {
  const parameters = Array.isArray(operation.parameters) ? operation.parameters : [];
  const pairs = parameters
    .map((one) => resolveRef(one, root))
    .filter((one) => one.in === "query" && one.required === true)
    .map((one): [string, string] => [String(one.name), String(exampleOf(one.schema ?? one, root, 0))]);
  return pairs.length === 0 ? "" : `?${new URLSearchParams(pairs)}`;
}

/** Returns the schema of the JSON body, or null if the operation has none. */
function bodyOf(operation: Json): unknown {
  const json = objectOf(objectOf(objectOf(operation.requestBody).content)["application/json"]).schema;
  const body = (Array.isArray(operation.parameters) ? operation.parameters : []).find(
    (one) => objectOf(one).in === "body",
  );
  return json ?? objectOf(body).schema ?? null;
}

function exampleOf(schema: unknown, root: Json, depth: number): unknown {
  const definition = resolveRef(schema, root);
  const example =
    definition.example ??
    definition.default ??
    (Array.isArray(definition.enum) ? definition.enum[0] : undefined) ??
    definition.const;
  if (example !== undefined) return example;
  const [one] = [definition.anyOf, definition.oneOf].flatMap((each) => (Array.isArray(each) ? each : []));
  if (one !== undefined) return exampleOf(one, root, depth + 1);
  const parts = Array.isArray(definition.allOf) ? definition.allOf : [];
  if (parts.length > 0) return Object.assign({}, ...parts.map((part) => exampleOf(part, root, depth + 1)));
  switch (definition.type) {
    case "integer":
    case "number":
      return typeof definition.minimum === "number" ? definition.minimum : 1;
    case "boolean":
      return false;
    case "array":
      return depth < depthMax && typeof definition.minItems === "number"
        ? [exampleOf(definition.items, root, depth + 1)]
        : [];
    case "string":
      return textFor(textOf(definition.format)).padEnd(Number(definition.minLength ?? 0), "-");
    default: {
      if (depthMax <= depth) return {};
      const required = Array.isArray(definition.required) ? definition.required : [];
      const properties = Object.entries(objectOf(definition.properties)).filter(
        ([name, property]) =>
          required.includes(name) ||
          ["string", undefined].includes(resolveRef(property, root).type as string),
      );
      const wanted = properties.filter(
        ([name, property]) => name !== "id" && resolveRef(property, root).readOnly !== true,
      );
      return Object.fromEntries(
        wanted.map(([name, property]) => [name, exampleOf(property, root, depth + 1)]),
      );
    }
  }
}

function textFor(format: string): string {
  const texts: Readonly<Record<string, string>> = {
    email: "visitor@example.com",
    date: "2030-01-01",
    "date-time": "2030-01-01T00:00:00Z",
    uuid: "00000000-0000-4000-8000-000000000000",
    uri: "https://example.com/",
  };
  return texts[format] ?? "tea";
}

/** Follows `#/components/schemas/Todo`. */
function resolveRef(schema: unknown, root: Json): Json {
  const definition = objectOf(schema);
  if (typeof definition.$ref !== "string") return definition;
  const parts = definition.$ref.replace(/^#\//, "").split("/");
  return objectOf(
    parts.reduce<unknown>((at, part) => objectOf(at)[part.replace(/~1/g, "/").replace(/~0/g, "~")], root),
  );
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}

function objectOf(value: unknown): Json {
  return typeof value === "object" && value !== null ? (value as Json) : {};
}
