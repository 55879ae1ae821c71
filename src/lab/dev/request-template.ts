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
export function variantsOf(shape: RequestTemplate): readonly RequestTemplate[] {
  const { body } = shape;
  if (body === null || body.includes(placeholder) || !isWrite(shape)) return [shape];
  const with_ = (text: string): RequestTemplate => ({ ...shape, body: text });
  const places = textsIn(body);
  const all = places.length > 1 ? [with_(marked(body, places))] : [];
  const each = places.slice(0, variantsMax - 2).map((place) => with_(marked(body, [place])));
  return [...all, ...each, shape];
}

/** Returns the indexes of the body's free-text values, at any depth. */
function textsIn(body: string): readonly number[] {
  const places: number[] = [];
  mapFreeTexts(body, (text, place) => {
    places.push(place);
    return text;
  });
  return places;
}

function marked(body: string, places: readonly number[]): string {
  return mapFreeTexts(body, (text, place) =>
    !places.includes(place) ? text : text.includes("@") ? `${placeholder}@example.com` : placeholder,
  );
}

function mapFreeTexts(body: string, change: (text: string, place: number) => string): string {
  let place = 0;
  const changed = (value: unknown) =>
    typeof value === "string" && isFree(value) ? change(value, place++) : value;
  if (isJson(body)) return JSON.stringify(JSON.parse(body), (_name, value: unknown) => changed(value));
  const pairs = [...new URLSearchParams(body)].map(([name, value]): [string, string] => [
    name,
    String(changed(value)),
  ]);
  return new URLSearchParams(pairs).toString().replaceAll(encodeURIComponent(placeholder), placeholder);
}

/** Numbers, dates, IDs and URLs must keep their format. */
function isFree(value: string): boolean {
  return !/^\d|^(true|false|null|on|off)$|^[0-9a-f-]{32,}$|^https?:/i.test(value);
}

function isJson(body: string): boolean {
  const value = jsonIfAny(body);
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
