/** Discovers a service's routes from the user's options, its OpenAPI document and its pages. */

import type { SpanMs } from "../../core/model/time.ts";
import { errorInPage } from "./error-page.ts";
import { formsIn, linksIn, linksInJson, templateOf } from "./html-page.ts";
import { countRows, markersOf } from "./marked-rows.ts";
import { openApiPaths, templatesIn, uploadsIn } from "./openapi.ts";
import { formType, isWrite, type RequestTemplate, routeOf, variantsOf } from "./request-template.ts";
import type { Visitor, VisitorResponse } from "./visitor.ts";

/** A request that the service handles successfully. */
export interface Route {
  readonly name: string;
  readonly template: RequestTemplate;
  /** The response status without a fault. */
  readonly status: number;
  /** Error text that the response contains even without a fault, if any. */
  readonly complaint: string | null;
  readonly firstMs: number;
  /** Whether the response is an endless stream. */
  readonly isEndless: boolean;
  /** How many rows contain one request's marker. Null if there are none, or the number varies. */
  readonly rows: number | null;
  /** Whether it refuses a write without an `Idempotency-Key`. */
  readonly needsKey: boolean;
  /**
   * Whether a retry with the same `Idempotency-Key` has no effect and gets the same response. Null if
   * unknown.
   */
  readonly isIdempotent: boolean | null;
}

export interface FoundRoutes {
  readonly routes: readonly Route[];
  /** The refused requests, such as `POST /todos: 422`. */
  readonly refused: readonly string[];
  /** Routes that take files. Nothing is sent to them. */
  readonly uploads: readonly string[];
}

/** The markers of two requests with an idempotency key: one sent once, and one sent twice. */
interface KeyProbe {
  readonly once: string;
  readonly twice: string;
  readonly hasSameResponse: boolean;
}

const routesMax = 12;
const pagesMax = 8;
const requestTimeoutMs = 10_000;
/** A development server begins to compile with the first request. */
export const firstWithinMs = 60_000;

/** If `explicit` is not empty, only those requests are sent. */
export async function findRoutes(
  visitor: Visitor,
  explicit: readonly RequestTemplate[],
  run: string,
  databaseUrls: readonly string[],
  withinMs: SpanMs = requestTimeoutMs,
): Promise<FoundRoutes> {
  const uploads = new Set<string>();
  const refused: string[] = [];
  const shapes = explicit.length > 0 ? explicit : await discover(visitor, { uploads, refused, withinMs });
  const { word, pattern } = markersOf(run);
  const tried: {
    template: RequestTemplate;
    told: VisitorResponse;
    words: readonly string[];
    needsKey: boolean;
    keyed: KeyProbe | null;
  }[] = [];
  let number = 0;
  for (const template of shapes) {
    if (explicit.length === 0 && routesMax <= tried.length) break;
    let last: VisitorResponse | null = null;
    for (const variant of [template, ...withFormPage(template)].flatMap(variantsOf)) {
      const first = word(number++);
      const withKey = (word: string) => ({ word, key: `${word}-key`, withinMs });
      const withoutKey = await visitor.request(variant, { word: first, withinMs });
      // A service may refuse writes without a key.
      const needsKey = isWrite(variant) && 400 <= withoutKey.status && withoutKey.status < 500;
      const response = needsKey ? await visitor.request(variant, withKey(first)) : withoutKey;
      if (variant.page === template.page) last = withoutKey;
      if (!isGood(response) || (isWrite(variant) && refusalIn(response) !== null)) continue;
      if (!isWrite(variant)) {
        // The first response may have waited for a compiler.
        const again = response.isEndless ? response : await visitor.request(variant, { withinMs });
        tried.push({
          template: variant,
          told: isGood(again) ? again : response,
          words: [],
          needsKey,
          keyed: null,
        });
      } else {
        const [second, once, twice] = [word(number++), word(number++), word(number++)];
        const again = await visitor.request(variant, needsKey ? withKey(second) : { word: second, withinMs });
        await visitor.request(variant, withKey(once));
        const [one, other] = [
          await visitor.request(variant, withKey(twice)),
          await visitor.request(variant, withKey(twice)),
        ];
        tried.push({
          template: variant,
          told: isGood(again) ? again : response,
          words: [first, second],
          needsKey,
          keyed: { once, twice, hasSameResponse: isGood(one) && one.status === other.status },
        });
      }
      last = null;
      break;
    }
    if (last !== null)
      refused.push(
        `${routeOf(template.method, template.path)}: ${refusalIn(last) ?? (last.failure || last.status)}`,
      );
  }
  const counts = tried.some(({ keyed }) => keyed !== null)
    ? await countRows(databaseUrls, pattern)
    : new Map<string, number>();
  const routes = tried.map(({ template, told: response, words, needsKey, keyed }, at): Route => {
    const name = routeOf(template.method, template.path);
    // Users may name several requests to one path, as with JSON-RPC and GraphQL.
    const sameRoute = tried
      .slice(0, at)
      .filter((one) => routeOf(one.template.method, one.template.path) === name);
    const [one = 0, other = 0] = words.map((each) => counts.get(each) ?? 0);
    // A service may store the request along with its idempotency key.
    const [once = 0, twice = 0] = [keyed?.once, keyed?.twice].map((each) => counts.get(each ?? "") ?? 0);
    const isFound = one > 0 && one === other;
    const keepsKeys = keyed === null || !isFound ? null : keyed.hasSameResponse && once > 0 && once === twice;
    const rows = !isFound ? null : keepsKeys === true ? once : one;
    return {
      name: sameRoute.length === 0 ? name : `${name} (${sameRoute.length + 1})`,
      template,
      status: response.status,
      complaint: errorInPage(response.text, String(response.headers["content-type"])),
      firstMs: response.firstMs,
      isEndless: response.isEndless,
      rows,
      needsKey,
      isIdempotent: keepsKeys,
    };
  });
  return { routes, refused, uploads: [...uploads] };
}

/** A form request from the user may need the CSRF token of its page. */
function withFormPage(template: RequestTemplate): readonly RequestTemplate[] {
  const isForm = template.headers["content-type"] === formType && template.page === undefined;
  return isForm ? [{ ...template, page: template.path }] : [];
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
    visitor.request({ method: "GET", path, headers: {}, body: null }, { withinMs: longest });
  await get("/", firstWithinMs);
  const seen = new Map<string, RequestTemplate>();
  const add = (template: RequestTemplate) => {
    const name = routeOf(template.method, template.path);
    if (!seen.has(name)) seen.set(name, template);
  };
  for (const path of openApiPaths) {
    const { status, text } = await get(path);
    if (status !== 200 || !text.trimStart().startsWith("{")) continue;
    try {
      const document: unknown = JSON.parse(text);
      for (const template of templatesIn(document)) add(template);
      for (const name of uploadsIn(document)) uploads.add(name);
      break;
    } catch {
      // The document is truncated, or is not OpenAPI.
    }
  }
  const queue = ["/"];
  const visited = new Set<string>();
  while (queue.length > 0 && visited.size < pagesMax) {
    const path = queue.shift() ?? "/";
    const route = routeOf("GET", path);
    if (visited.has(route)) continue;
    visited.add(route);
    const response = await get(path);
    // Report timeouts, which may be long polling. Broken links are skipped silently.
    if (response.failure !== "") refused.push(`${route}: ${response.failure}`);
    if (!isGood(response)) continue;
    add({ method: "GET", path, headers: {}, body: null });
    const { location } = response.headers;
    if (location?.startsWith("/")) queue.push(location);
    const type = String(response.headers["content-type"]);
    if (type.includes("json")) queue.push(...linksInJson(response.text, path));
    if (!type.includes("html")) continue;
    queue.push(...linksIn(response.text, path));
    for (const form of formsIn(response.text, path)) {
      if (form.fields.some(({ type }) => type === "file")) uploads.add(routeOf(form.method, form.action));
      const template = templateOf(form, path);
      if (template !== null) add(template);
    }
  }
  // Writes first: they are what can be lost.
  return [...seen.values()].sort((a, b) => Number(isWrite(b)) - Number(isWrite(a)));
}
