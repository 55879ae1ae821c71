/**
 * What a request asks for, besides method and path: by this another request under the same key is known.
 *
 * - What cannot be compared is refused, never left out: else a second file is answered with the first one's success.
 * - CONTENT-2. A form is the same form under another boundary, and JSON is the same with its names in another order: clients draw new
 *   ones for each repeat, and several languages give the names of a dictionary in no order at all.
 */
import { createHash, type Hash } from "node:crypto";
import { createReadStream } from "node:fs";

/** As parsers of uploads leave it: `file` and `files` beside a body with the other fields. */
export interface ParsedRequest {
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly file?: unknown;
  readonly files?: unknown;
}

/** A file of multer, express-fileupload or formidable. Their paths and stored names differ with each repeat. */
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

/** Bytes of a form in which nothing was filled in. */
const emptyFormMax = 400;
/** Hono gives the second kind as one of the first, once it has parsed it. */
const forms = /^(?:multipart\/|application\/x-www-form-urlencoded)/i;
const sayIt = "return the request's content from `contentOf` of the route";

export function hasBody({ headers }: ParsedRequest): boolean {
  return headers["transfer-encoding"] !== undefined || 0 < Number(headers["content-length"] ?? 0);
}

/** Neither a body nor a field of one: `{}` is also what Express 4 has for a body that no parser took. */
export function isEmpty(body: unknown): boolean {
  return body === undefined || body === null || (typeof body === "object" && Object.keys(body).length === 0);
}

/** The body as it was parsed, and each file beside it by its digest. */
export async function contentOf(request: ParsedRequest, body: unknown): Promise<unknown> {
  const files = [...filesIn(request.file), ...filesIn(request.files)];
  if (0 < files.length) return [body, ...(await Promise.all(files.map(digestOf)))];
  const { "content-type": type, "content-length": length } = request.headers;
  const isForm =
    /^multipart\//i.test(String(type)) && emptyFormMax < Number(length ?? Number.POSITIVE_INFINITY);
  if (hasBody(request) && (body === undefined || (isForm && isEmpty(body))))
    throw new Error(
      `the request's content is neither in its body nor in its files: ${sayIt}, or let the parser put it into the body (@fastify/multipart: attachFieldsToBody: "keyValues")`,
    );
  return body;
}

/** One, several, or several under each name. A function is the way to a file that nobody has read yet. */
function filesIn(value: unknown): readonly UploadedFile[] {
  if (typeof value !== "object" || value === null) return [];
  const values = Object.values(value) as unknown[];
  const isFile = !Array.isArray(value) && values.some((one) => typeof one !== "object");
  return isFile ? [value] : values.flatMap(filesIn);
}

async function digestOf(file: UploadedFile): Promise<readonly string[]> {
  const { buffer, data, path, tempFilePath, filepath } = file;
  const place = tempFilePath || path || filepath;
  const hash = createHash("sha256");
  // With a temporary file, express-fileupload leaves `data` empty.
  if (typeof place === "string")
    for await (const chunk of createReadStream(place)) hash.update(chunk as Buffer);
  else if (buffer ?? data) hash.update((buffer ?? data) as Uint8Array);
  else throw new Error(`the bytes of an uploaded file are neither in memory nor in a file: ${sayIt}`);
  const name = file.originalname ?? file.originalFilename ?? file.name ?? "";
  return [file.fieldname ?? "", name, hash.digest("hex")];
}

/** Bytes and texts as they are, anything else as JSON. */
export function addTo(hash: Hash, content: unknown): void {
  if (content instanceof Uint8Array || typeof content === "string") hash.update(content);
  else if (content !== undefined && content !== null) hash.update(jsonOf(content));
}

function jsonOf(content: unknown): string {
  try {
    return JSON.stringify(content, shown);
  } catch (error) {
    throw new TypeError(`the body cannot be compared with that of a retry: ${sayIt}`, { cause: error });
  }
}

/** Kinds of objects that may show no field: numbers and texts are whole, and an error keeps to itself what it says. */
const plain: ReadonlySet<string> = new Set(["Object", "Array", "Error", "Number", "String", "Boolean"]);

/** For `JSON.stringify`: refuses what it would leave out. A Map or a Blob has no field that it shows, and a stream is no value. */
export function shown(name: string, value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  const kind = Object.prototype.toString.call(value).slice(8, -1);
  const isStream = "pipe" in value && typeof value.pipe === "function";
  const isPlain = plain.has(kind) || 0 < Object.keys(value).length;
  if (isPlain && !isStream) return value;
  throw new TypeError(
    `JSON cannot represent ${name === "" ? "a" : `"${name}", a`} ${isStream ? "stream" : kind}`,
  );
}

/** CONTENT-2. null: there is only one way to say it, or none that we know. */
export function essenceOf(body: unknown, contentType: string | null | undefined): string | Buffer | null {
  if (typeof body === "object" && body !== null && !(body instanceof Uint8Array))
    return JSON.stringify(body, inOrder);
  if (typeof body !== "string" && !(body instanceof Uint8Array)) return null;
  const bytes = Buffer.from(body as Uint8Array);
  if (forms.test(contentType ?? "")) return withoutBoundary(bytes);
  if (!/^application\/(?:[\w.-]+\+)?json\b/i.test(contentType ?? "")) return null;
  const text = bytes.toString();
  // Numbers of so many digits are the same to JavaScript when they are not.
  if (/\d{16}/.test(text)) return null;
  try {
    return JSON.stringify(JSON.parse(text), inOrder);
  } catch {
    return null;
  }
}

function inOrder(name: string, value: unknown): unknown {
  const told = shown(name, value);
  if (typeof told !== "object" || told === null || Array.isArray(told)) return told;
  return Object.fromEntries(Object.entries(told).sort(([one], [other]) => (one < other ? -1 : 1)));
}

/** null: it does not begin with a boundary. */
function withoutBoundary(bytes: Buffer): Buffer | null {
  // Not by the header: a framework that has parsed the form makes its bytes again, with a boundary of its own.
  const [boundary] = /^--[^\r\n]{1,70}(?=\r?\n|--)/.exec(bytes.toString("latin1", 0, 80)) ?? [];
  if (boundary === undefined) return null;
  const parts: Buffer[] = [];
  let from = 0;
  for (let at = 0; 0 <= at; at = bytes.indexOf(boundary, from)) {
    // What stands between two parts, so that no two forms run together.
    parts.push(bytes.subarray(from, at), Buffer.from("\0--"));
    from = at + boundary.length;
  }
  return Buffer.concat([...parts, bytes.subarray(from)]);
}
