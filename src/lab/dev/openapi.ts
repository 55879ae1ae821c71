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
          const of = objectOf(operation);
          const query = queryOf(of, root);
          if (method === "get")
            return [{ method: "GET", path: prefix + path + query, headers: {}, body: null }];
          const schema = bodyOf(of);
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
      .filter(([, of]) => JSON.stringify(objectOf(of).requestBody ?? {}).includes("multipart/form-data"))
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
    .map((one) => resolved(one, root))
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
  const of = resolved(schema, root);
  const given = of.example ?? of.default ?? (Array.isArray(of.enum) ? of.enum[0] : undefined) ?? of.const;
  if (given !== undefined) return given;
  const [one] = [of.anyOf, of.oneOf].flatMap((each) => (Array.isArray(each) ? each : []));
  if (one !== undefined) return exampleOf(one, root, depth + 1);
  const parts = Array.isArray(of.allOf) ? of.allOf : [];
  if (parts.length > 0) return Object.assign({}, ...parts.map((part) => exampleOf(part, root, depth + 1)));
  switch (of.type) {
    case "integer":
    case "number":
      return typeof of.minimum === "number" ? of.minimum : 1;
    case "boolean":
      return false;
    case "array":
      return depth < depthMax && typeof of.minItems === "number"
        ? [exampleOf(of.items, root, depth + 1)]
        : [];
    case "string":
      return textFor(textOf(of.format)).padEnd(Number(of.minLength ?? 0), "-");
    default: {
      if (depthMax <= depth) return {};
      const required = Array.isArray(of.required) ? of.required : [];
      const properties = Object.entries(objectOf(of.properties)).filter(
        ([name, property]) =>
          required.includes(name) || ["string", undefined].includes(resolved(property, root).type as string),
      );
      const wanted = properties.filter(
        ([name, property]) => name !== "id" && resolved(property, root).readOnly !== true,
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
function resolved(schema: unknown, root: Json): Json {
  const of = objectOf(schema);
  if (typeof of.$ref !== "string") return of;
  const parts = of.$ref.replace(/^#\//, "").split("/");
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
