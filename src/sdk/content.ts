/**
 * Extracts a request's content, to detect an idempotency key that is reused for a different request.
 *
 * - Content that cannot be compared is refused. Ignoring it would replay the first upload's response for a
 *   different file.
 * - CONTENT-2. Multipart boundaries and the order of JSON keys are ignored. Clients generate a new boundary
 *   for each retry, and several languages serialize keys in no fixed order.
 */
import { createHash, type Hash } from "node:crypto";
import { createReadStream } from "node:fs";

/** A request after an upload parser, which puts `file` and `files` beside the body. */
export interface ParsedRequest {
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly file?: unknown;
  readonly files?: unknown;
}

/**
 * A file of multer, express-fileupload or formidable. Their paths and stored names differ with each retry.
 */
interface UploadedFile {
  readonly buffer?: Uint8Array;
  readonly data?: Uint8Array;
  readonly path?: string;
  readonly tempFilePath?: string;
  readonly filepath?: string;
  readonly fieldname?: string;
  readonly originalname?: string;
  readonly originalFilename?: string;
  readonly name?: string;
}

/** The maximum size of a multipart form without values. */
const emptyFormMax = 400;
/** Hono re-encodes a URL-encoded form as multipart once it has parsed it. */
const formContentType = /^(?:multipart\/|application\/x-www-form-urlencoded)/i;
const contentOfAdvice = "return the request's content from `contentOf` of the route";

export function hasBody({ headers }: ParsedRequest): boolean {
  return headers["transfer-encoding"] !== undefined || 0 < Number(headers["content-length"] ?? 0);
}

/** Treats `{}` as empty too, because Express 4 uses it for a body that no parser handled. */
export function isEmpty(body: unknown): boolean {
  return body === undefined || body === null || (typeof body === "object" && Object.keys(body).length === 0);
}

/** Returns the parsed body, and a digest of each uploaded file. */
export async function contentOf(request: ParsedRequest, body: unknown): Promise<unknown> {
  const files = [...filesIn(request.file), ...filesIn(request.files)];
  if (0 < files.length) return [body, ...(await Promise.all(files.map(digestOf)))];
  const { "content-type": type, "content-length": length } = request.headers;
  const isForm =
    /^multipart\//i.test(String(type)) && emptyFormMax < Number(length ?? Number.POSITIVE_INFINITY);
  if (hasBody(request) && (body === undefined || (isForm && isEmpty(body))))
    throw new Error(
      `the request's content is neither in its body nor in its files: ${contentOfAdvice}, or let the parser put it into the body (@fastify/multipart: attachFieldsToBody: "keyValues")`,
    );
  return body;
}

/**
 * Accepts one file, an array, or arrays by field name. Ignores a function, which stands for an unread file.
 */
function filesIn(value: unknown): readonly UploadedFile[] {
  if (typeof value !== "object" || value === null) return [];
  const values = Object.values(value) as unknown[];
  const isFile = !Array.isArray(value) && values.some((one) => typeof one !== "object");
  return isFile ? [value] : values.flatMap(filesIn);
}

async function digestOf(file: UploadedFile): Promise<readonly string[]> {
  const { buffer, data, path, tempFilePath, filepath } = file;
  const filePath = tempFilePath || path || filepath;
  const hash = createHash("sha256");
  // With a temporary file, express-fileupload leaves `data` empty.
  if (typeof filePath === "string")
    for await (const chunk of createReadStream(filePath)) hash.update(chunk as Buffer);
  else if (buffer ?? data) hash.update((buffer ?? data) as Uint8Array);
  else
    throw new Error(`the bytes of an uploaded file are neither in memory nor in a file: ${contentOfAdvice}`);
  const name = file.originalname ?? file.originalFilename ?? file.name ?? "";
  return [file.fieldname ?? "", name, hash.digest("hex")];
}

/** Hashes bytes and strings directly, and other values as JSON. */
export function hashContent(hash: Hash, content: unknown): void {
  if (content instanceof Uint8Array || typeof content === "string") hash.update(content);
  else if (content !== undefined && content !== null) hash.update(jsonOf(content));
}

function jsonOf(content: unknown): string {
  try {
    return JSON.stringify(content, strictJsonReplacer);
  } catch (error) {
    throw new TypeError(`the body cannot be compared with that of a retry: ${contentOfAdvice}`, {
      cause: error,
    });
  }
}

/** Types that are accepted even without enumerable properties. */
const plainTypes: ReadonlySet<string> = new Set(["Object", "Array", "Error", "Number", "String", "Boolean"]);

/**
 * A `JSON.stringify` replacer that throws on values that JSON would silently drop, such as a Map, a Blob or a
 * stream.
 */
export function strictJsonReplacer(name: string, value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  const kind = Object.prototype.toString.call(value).slice(8, -1);
  const isStream = "pipe" in value && typeof value.pipe === "function";
  const isPlain = plainTypes.has(kind) || 0 < Object.keys(value).length;
  if (isPlain && !isStream) return value;
  throw new TypeError(
    `JSON cannot represent ${name === "" ? "a" : `"${name}", a`} ${isStream ? "stream" : kind}`,
  );
}

/** CONTENT-2. Returns the body's canonical form, or null if none is known. */
export function canonicalBodyOf(
  body: unknown,
  contentType: string | null | undefined,
): string | Buffer | null {
  if (typeof body === "object" && body !== null && !(body instanceof Uint8Array))
    return JSON.stringify(body, sortKeys);
  if (typeof body !== "string" && !(body instanceof Uint8Array)) return null;
  const bytes = Buffer.from(body as Uint8Array);
  if (formContentType.test(contentType ?? "")) return withoutBoundary(bytes);
  if (!/^application\/(?:[\w.-]+\+)?json\b/i.test(contentType ?? "")) return null;
  const text = bytes.toString();
  // Distinct numbers with this many digits can parse to the same JavaScript number.
  if (/\d{16}/.test(text)) return null;
  try {
    return JSON.stringify(JSON.parse(text), sortKeys);
  } catch {
    return null;
  }
}

function sortKeys(name: string, value: unknown): unknown {
  const checked = strictJsonReplacer(name, value);
  if (typeof checked !== "object" || checked === null || Array.isArray(checked)) return checked;
  return Object.fromEntries(Object.entries(checked).sort(([one], [other]) => (one < other ? -1 : 1)));
}

/** Returns null if the body does not start with a boundary. */
function withoutBoundary(bytes: Buffer): Buffer | null {
  // Do not use the header's boundary: a framework that has parsed the form re-encodes it with a new one.
  const [boundary] = /^--[^\r\n]{1,70}(?=\r?\n|--)/.exec(bytes.toString("latin1", 0, 80)) ?? [];
  if (boundary === undefined) return null;
  const parts: Buffer[] = [];
  let from = 0;
  for (let at = 0; 0 <= at; at = bytes.indexOf(boundary, from)) {
    // A fixed separator keeps different forms distinct.
    parts.push(bytes.subarray(from, at), Buffer.from("\0--"));
    from = at + boundary.length;
  }
  return Buffer.concat([...parts, bytes.subarray(from)]);
}
