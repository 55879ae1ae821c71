/** Templates for a drill's requests, with placeholders for the markers that identify their rows. */
import { jsonIfAny } from "../../host/files/json.ts";

export interface RequestTemplate {
  readonly method: string;
  /** The path, including the query string. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  /** The body, if any. `{unique}` is replaced with a new marker in each request. */
  readonly body: string | null;
  /** The page with the form that this request submits. Its hidden fields are fetched before each request. */
  readonly page?: string;
}

export const placeholder = "{unique}";
const variantsMax = 8;

/**
 * Parses `GET /todos`, `/todos` or `POST /todos {"title":"tea"}`. Returns the template, or an error message.
 */
export function parseRequest(text: string): RequestTemplate | string {
  const [, method = "GET", path = "", body = null] =
    /^(?:([A-Za-z]+)\s+)?(\/\S*)(?:\s+([\s\S]+))?$/.exec(text.trim()) ?? [];
  if (path === "")
    return `"${text}" is not a valid request: use a form such as GET /todos, or POST /todos {"title":"tea"}`;
  const type = body === null ? {} : { "content-type": isJson(body) ? "application/json" : formType };
  return { method: method.toUpperCase(), path, headers: type, body };
}

export const formType = "application/x-www-form-urlencoded";

/** Normalizes IDs in a path, so that `/todos/17` and `/todos/18` count as one route. */
export function routeOf(method: string, path: string): string {
  const [plain = ""] = path.split("?");
  const parts = plain
    .split("/")
    .map((part) => (/^\d+$|^[0-9a-f-]{16,}$|^hf\w+z$|^\{unique\}$/i.test(part) ? ":id" : part));
  return `${method} ${parts.join("/")}`;
}

export function isWrite({ method }: Pick<RequestTemplate, "method">): boolean {
  return !["GET", "HEAD", "OPTIONS"].includes(method);
}

/**
 * Returns variants with the placeholder in all, one or none of the text fields, in that order. A service may
 * reject arbitrary values in some fields.
 */
export function variantsOf(template: RequestTemplate): readonly RequestTemplate[] {
  const { body } = template;
  if (body === null || body.includes(placeholder) || !isWrite(template)) return [template];
  const withBody = (text: string): RequestTemplate => ({ ...template, body: text });
  const indexes = freeTextIndexes(body);
  const all = indexes.length > 1 ? [withBody(withPlaceholders(body, indexes))] : [];
  const each = indexes.slice(0, variantsMax - 2).map((index) => withBody(withPlaceholders(body, [index])));
  return [...all, ...each, template];
}

/** Returns the indexes of the body's free-text values, at any depth. */
function freeTextIndexes(body: string): readonly number[] {
  const indexes: number[] = [];
  mapFreeTexts(body, (text, index) => {
    indexes.push(index);
    return text;
  });
  return indexes;
}

function withPlaceholders(body: string, indexes: readonly number[]): string {
  return mapFreeTexts(body, (text, index) =>
    !indexes.includes(index) ? text : text.includes("@") ? `${placeholder}@example.com` : placeholder,
  );
}

function mapFreeTexts(body: string, change: (text: string, index: number) => string): string {
  let index = 0;
  const changed = (value: unknown) =>
    typeof value === "string" && isFreeText(value) ? change(value, index++) : value;
  if (isJson(body)) return JSON.stringify(JSON.parse(body), (_name, value: unknown) => changed(value));
  const pairs = [...new URLSearchParams(body)].map(([name, value]): [string, string] => [
    name,
    String(changed(value)),
  ]);
  return new URLSearchParams(pairs).toString().replaceAll(encodeURIComponent(placeholder), placeholder);
}

/** Numbers, dates, IDs and URLs must keep their format. */
function isFreeText(value: string): boolean {
  return !/^\d|^(true|false|null|on|off)$|^[0-9a-f-]{32,}$|^https?:/i.test(value);
}

function isJson(body: string): boolean {
  const value = jsonIfAny(body);
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
