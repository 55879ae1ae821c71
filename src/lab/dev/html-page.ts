/** Extracts links and forms from a page, for crawling a service. */
import { formType, type RequestTemplate } from "./request-template.ts";

interface Field {
  readonly name: string;
  readonly type: string;
  readonly value: string;
}

export interface Form {
  readonly method: string;
  readonly action: string;
  readonly fields: readonly Field[];
}

/** Actions that the crawler avoids, because they may delete data, cost money or contact users. */
const sensitivePattern =
  /log-?out|sign-?out|delete|destroy|remove|unsubscribe|pay|checkout|charge|mail|invite|sms|notify|webhook|admin/i;

/** Returns same-origin paths, excluding static files. */
export function linksIn(html: string, page: string): readonly string[] {
  const found = [...html.matchAll(/<a\b[^>]*?\bhref\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s>]+))/gi)];
  const paths = found.flatMap(([, a, b, c]) => pathTo(unescaped(a ?? b ?? c ?? ""), page) ?? []);
  return [...new Set(paths)].filter((path) => !sensitivePattern.test(path) && !/\.\w{2,5}$/.test(path));
}

/** Returns the paths in a JSON response, where many APIs list their collections. Skips URL templates. */
export function linksInJson(text: string, page: string): readonly string[] {
  const found = [...text.matchAll(/"((?:https?:\/)?\/[^"\s{}]*)"/g)];
  const paths = found.flatMap(([, link = ""]) => pathTo(link.replace(localOrigin, ""), page) ?? []);
  return [...new Set(paths)].filter((path) => !sensitivePattern.test(path) && !/\.\w{2,5}$/.test(path));
}

const localOrigin = /^https?:\/\/(localhost|127\.0\.0\.1)(:\d+)?/;

export function formsIn(html: string, page: string): readonly Form[] {
  return [...html.matchAll(/<form\b([^>]*)>([\s\S]*?)<\/form>/gi)].flatMap(([, head = "", inner = ""]) => {
    const formAttributes = attributesOf(head);
    const action = pathTo(formAttributes.action || page, page);
    if (action === null) return [];
    const fields = [
      ...inner.matchAll(
        /<(input|textarea|select)\b([^>]*)>([\s\S]*?)(?=<(?:input|textarea|select|\/select|button)\b|$)/gi,
      ),
    ];
    return [
      {
        method: (formAttributes.method ?? "get").toUpperCase(),
        action,
        fields: fields.flatMap(([, kind = "", attributes = "", rest = ""]) => {
          const { name = "", type = kind.toLowerCase(), value = "" } = attributesOf(attributes);
          const choice = attributesOf(
            /<option\b([^>]*\bvalue\s*=\s*["']?[^"'\s>][^>]*)>/i.exec(rest)?.[1] ?? "",
          ).value;
          return name === "" ? [] : [{ name, type: type.toLowerCase(), value: choice ?? value }];
        }),
      },
    ];
  });
}

/** Returns null for search, upload and login forms, and for sensitive actions. */
export function templateOf({ method, action, fields }: Form, page: string): RequestTemplate | null {
  const hasUnsupportedField = fields.some(({ type }) => ["file", "password"].includes(type));
  const isSensitive =
    sensitivePattern.test(action) ||
    fields.some(({ value }) => sensitivePattern.test(value) && value.length < 20);
  if (
    method !== "POST" ||
    hasUnsupportedField ||
    isSensitive ||
    fields.every(({ type }) => type === "hidden")
  )
    return null;
  const pairs = fields
    .filter(({ type }) => !["submit", "button", "reset", "hidden", "checkbox", "radio"].includes(type))
    .map((field): [string, string] => [field.name, valueFor(field)]);
  return {
    method,
    path: action,
    headers: { "content-type": formType },
    body: new URLSearchParams(pairs).toString(),
    page,
  };
}

/** Returns the hidden fields, such as a CSRF token, of the form that posts to `action`. */
export function hiddenFieldsIn(
  html: string,
  page: string,
  action: string,
): readonly (readonly [string, string])[] {
  const form = formsIn(html, page).find((one) => one.method === "POST" && one.action === action);
  return (form?.fields ?? []).filter(({ type }) => type === "hidden").map(({ name, value }) => [name, value]);
}

function valueFor({ type, value, name }: Field): string {
  if (value !== "") return value;
  if (type === "email" || /mail/i.test(name)) return "visitor@example.com";
  if (type === "number" || type === "range") return "1";
  if (type === "date") return "2030-01-01";
  if (type === "url") return "https://example.com/";
  return "tea";
}

function attributesOf(text: string): Readonly<Record<string, string | undefined>> {
  const found = [...text.matchAll(/([\w-]+)\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s>]+))/g)];
  return Object.fromEntries(
    found.map(([, name = "", a, b, c]) => [name.toLowerCase(), unescaped(a ?? b ?? c ?? "")]),
  );
}

function unescaped(text: string): string {
  return text
    .replace(/&amp;/g, "&")
    .replace(/&quot;/g, '"')
    .replace(/&#0?39;|&#x27;/gi, "'")
    .replace(/&lt;/g, "<")
    .replace(/&gt;/g, ">");
}

/** Returns null for a fragment or an external link. */
function pathTo(link: string, page: string): string | null {
  const baseUrl = "http://here.invalid";
  if (link.startsWith("#") || !URL.canParse(link, baseUrl + page)) return null;
  const url = new URL(link, baseUrl + page);
  return url.origin === baseUrl ? url.pathname + url.search : null;
}
