/** Finds out what can be asked of a service: from what people name, from its OpenAPI document, and from its pages. */

import type { SpanMs } from "../../core/model/time.ts";
import { errorInPage } from "./error-page.ts";
import { formsIn, linksIn, linksInJson, templateOf } from "./html-page.ts";
import { countRows, markersOf } from "./marked-rows.ts";
import { openApiPaths, templatesIn, uploadsIn } from "./openapi.ts";
import { formType, isWrite, type RequestTemplate, routeOf, variantsOf } from "./request-template.ts";
import type { Visitor, VisitorResponse } from "./visitor.ts";

/** A request that the service answers well. */
export interface Route {
  readonly name: string;
  readonly shape: RequestTemplate;
  /** As it answers while nothing is wrong. */
  readonly status: number;
  /** What its answer says of an error even then; null: nothing. */
  readonly complaint: string | null;
  readonly firstMs: number;
  /** Its answer does not end by itself. */
  readonly isEndless: boolean;
  /** Rows that hold the word of one request; null: there is none, or not always as many. */
  readonly rows: number | null;
  /** Whether it refuses a write without an `Idempotency-Key`. */
  readonly needsKey: boolean;
  /** Whether a second request under one `Idempotency-Key` does nothing, and gets the same answer; null: nobody can tell. */
  readonly keepsKeys: boolean | null;
}

export interface FoundRoutes {
  readonly routes: readonly Route[];
  /** What was refused, and how: `POST /todos: 422`. */
  readonly refused: readonly string[];
  /** Routes that take files. Nothing is sent to them. */
  readonly uploads: readonly string[];
}

/** Words of requests with a key: of one that was sent once, and of one that was sent twice under it. */
interface Keyed {
  readonly once: string;
  readonly twice: string;
  readonly isAnsweredAlike: boolean;
}

const routesMax = 12;
const pagesMax = 8;
const askWithinMs = 10_000;
/** A development server begins to compile with the first request. */
export const firstWithinMs = 60_000;

/** `named`: the only ones that are sent, if there are any. */
export async function findRoutes(
  visitor: Visitor,
  named: readonly RequestTemplate[],
  run: string,
  databaseUrls: readonly string[],
  withinMs: SpanMs = askWithinMs,
): Promise<FoundRoutes> {
  const uploads = new Set<string>();
  const refused: string[] = [];
  const shapes = named.length > 0 ? named : await discover(visitor, { uploads, refused, withinMs });
  const { word, pattern } = markersOf(run);
  const tried: {
    shape: RequestTemplate;
    told: VisitorResponse;
    words: readonly string[];
    needsKey: boolean;
    keyed: Keyed | null;
  }[] = [];
  let number = 0;
  for (const shape of shapes) {
    if (named.length === 0 && routesMax <= tried.length) break;
    let last: VisitorResponse | null = null;
    for (const variant of [shape, ...fromItsPage(shape)].flatMap(variantsOf)) {
      const first = word(number++);
      const withKey = (word: string) => ({ word, key: `${word}-key`, withinMs });
      const bare = await visitor.ask(variant, { word: first, withinMs });
      // A service may refuse writes without a key.
      const needsKey = isWrite(variant) && 400 <= bare.status && bare.status < 500;
      const told = needsKey ? await visitor.ask(variant, withKey(first)) : bare;
      if (variant.page === shape.page) last = bare;
      if (!isGood(told) || (isWrite(variant) && refusalIn(told) !== null)) continue;
      if (!isWrite(variant)) {
        // The first answer may have waited for a compiler.
        const again = told.isEndless ? told : await visitor.ask(variant, { withinMs });
        tried.push({ shape: variant, told: isGood(again) ? again : told, words: [], needsKey, keyed: null });
      } else {
        const [second, once, twice] = [word(number++), word(number++), word(number++)];
        const again = await visitor.ask(variant, needsKey ? withKey(second) : { word: second, withinMs });
        await visitor.ask(variant, withKey(once));
        const [one, other] = [
          await visitor.ask(variant, withKey(twice)),
          await visitor.ask(variant, withKey(twice)),
        ];
        tried.push({
          shape: variant,
          told: isGood(again) ? again : told,
          words: [first, second],
          needsKey,
          keyed: { once, twice, isAnsweredAlike: isGood(one) && one.status === other.status },
        });
      }
      last = null;
      break;
    }
    if (last !== null)
      refused.push(
        `${routeOf(shape.method, shape.path)}: ${refusalIn(last) ?? (last.failure || last.status)}`,
      );
  }
  const counts = tried.some(({ keyed }) => keyed !== null)
    ? await countRows(databaseUrls, pattern)
    : new Map<string, number>();
  const routes = tried.map(({ shape, told, words, needsKey, keyed }, at): Route => {
    const name = routeOf(shape.method, shape.path);
    // People may name several requests to one path, as with JSON-RPC and GraphQL.
    const alike = tried.slice(0, at).filter((one) => routeOf(one.shape.method, one.shape.path) === name);
    const [one = 0, other = 0] = words.map((each) => counts.get(each) ?? 0);
    // A service that keeps keys may keep the request beside them.
    const [once = 0, twice = 0] = [keyed?.once, keyed?.twice].map((each) => counts.get(each ?? "") ?? 0);
    const isFound = one > 0 && one === other;
    const keepsKeys = keyed === null || !isFound ? null : keyed.isAnsweredAlike && once > 0 && once === twice;
    const rows = !isFound ? null : keepsKeys === true ? once : one;
    return {
      name: alike.length === 0 ? name : `${name} (${alike.length + 1})`,
      shape,
      status: told.status,
      complaint: errorInPage(told.text, String(told.headers["content-type"])),
      firstMs: told.firstMs,
      isEndless: told.isEndless,
      rows,
      needsKey,
      keepsKeys,
    };
  });
  return { routes, refused, uploads: [...uploads] };
}

/** A form that a person has named may need the token of its page. */
function fromItsPage(shape: RequestTemplate): readonly RequestTemplate[] {
  const isForm = shape.headers["content-type"] === formType && shape.page === undefined;
  return isForm ? [{ ...shape, page: shape.path }] : [];
}

/** JSON-RPC and GraphQL refuse with status 200. */
function refusalIn({ status, headers, text }: VisitorResponse): string | null {
  const type = String(headers["content-type"]);
  const complaint = type.includes("json") ? errorInPage(text, type) : null;
  return complaint === null ? null : `${status} "${complaint}"`;
}

export function isGood({ status, failure }: Pick<VisitorResponse, "status" | "failure">): boolean {
  return failure === "" && 200 <= status && status < 400;
}

async function discover(
  visitor: Visitor,
  {
    uploads,
    refused,
    withinMs,
  }: { readonly uploads: Set<string>; readonly refused: string[]; readonly withinMs: SpanMs },
): Promise<readonly RequestTemplate[]> {
  const get = (path: string, longest = withinMs) =>
    visitor.ask({ method: "GET", path, headers: {}, body: null }, { withinMs: longest });
  await get("/", firstWithinMs);
  const seen = new Map<string, RequestTemplate>();
  const add = (shape: RequestTemplate) => {
    const name = routeOf(shape.method, shape.path);
    if (!seen.has(name)) seen.set(name, shape);
  };
  for (const path of openApiPaths) {
    const { status, text } = await get(path);
    if (status !== 200 || !text.trimStart().startsWith("{")) continue;
    try {
      const document: unknown = JSON.parse(text);
      for (const shape of templatesIn(document)) add(shape);
      for (const name of uploadsIn(document)) uploads.add(name);
      break;
    } catch {
      // Longer than what was read, or another document.
    }
  }
  const queue = ["/"];
  const visited = new Set<string>();
  while (queue.length > 0 && visited.size < pagesMax) {
    const path = queue.shift() ?? "/";
    const route = routeOf("GET", path);
    if (visited.has(route)) continue;
    visited.add(route);
    const told = await get(path);
    // It may wait on purpose. A link that leads nowhere is no request of a client.
    if (told.failure !== "") refused.push(`${route}: ${told.failure}`);
    if (!isGood(told)) continue;
    add({ method: "GET", path, headers: {}, body: null });
    const { location } = told.headers;
    if (location?.startsWith("/")) queue.push(location);
    const type = String(told.headers["content-type"]);
    if (type.includes("json")) queue.push(...linksInJson(told.text, path));
    if (!type.includes("html")) continue;
    queue.push(...linksIn(told.text, path));
    for (const form of formsIn(told.text, path)) {
      if (form.fields.some(({ type }) => type === "file")) uploads.add(routeOf(form.method, form.action));
      const shape = templateOf(form, path);
      if (shape !== null) add(shape);
    }
  }
  // Writes first: they are what can be lost.
  return [...seen.values()].sort((a, b) => Number(isWrite(b)) - Number(isWrite(a)));
}
