/**
 * Serves the console's page, stylesheet and script, and the manual beside it.
 *
 * A build includes the script; the sources bundle it on the first request. Asset names contain a
 * content hash, so browsers can cache them indefinitely.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { gzipSync } from "node:zlib";
import { assetFile, isBundled, packageDirectory } from "../../host/program-file.ts";
import { manualResponse } from "./manual.ts";

interface Asset {
  readonly type: string;
  readonly body: Buffer;
  readonly gzipped: Buffer;
}

/** Serves a console file, or returns null if the path is neither the console's nor the manual's. */
export type ConsoleFiles = (request: Request) => Promise<Response | null>;

let site: Promise<Site> | null = null;

/** Cached for the lifetime of the process. After a failure, the next request retries. */
function loadSite(): Promise<Site> {
  site ??= readSite().catch((error: unknown) => {
    site = null;
    throw error;
  });
  return site;
}

export function createConsole(): ConsoleFiles {
  // Load eagerly: an upgrade replaces a running agent's files, and another version's console may not match
  // its API.
  if (isBundled) loadSite().catch(() => undefined);
  return async (request) => {
    const { method, url, headers } = request;
    const { pathname, search } = new URL(url);
    const redirectToPage = () =>
      new Response(null, { status: 302, headers: { location: `/console/${search}` } });
    if (method !== "GET" && method !== "HEAD") return null;
    if (pathname === "/") return redirectToPage();
    if (pathname !== "/console" && !pathname.startsWith("/console/")) return manualResponse(request);
    if (pathname === "/console") return redirectToPage();
    const { page, headers: pageHeaders, files } = await loadSite();
    const acceptsGzip = /\bgzip\b/.test(headers.get("accept-encoding") ?? "");
    if (pathname === "/console/")
      return assetResponse(page, acceptsGzip, { ...pageHeaders, "cache-control": "no-cache" });
    const file = files.get(pathname);
    if (!file) return null;
    return assetResponse(file, acceptsGzip, { "cache-control": "public, max-age=31536000, immutable" });
  };
}

function assetResponse(
  file: Asset,
  acceptsGzip: boolean,
  headers: Readonly<Record<string, string>>,
): Response {
  return new Response(new Uint8Array(acceptsGzip ? file.gzipped : file.body), {
    headers: {
      "content-type": file.type,
      vary: "accept-encoding",
      "x-content-type-options": "nosniff",
      ...(acceptsGzip && { "content-encoding": "gzip" }),
      ...headers,
    },
  });
}

interface Site {
  readonly page: Asset;
  readonly headers: Readonly<Record<string, string>>;
  readonly files: ReadonlyMap<string, Asset>;
}

async function readSite(): Promise<Site> {
  const style = hashedAsset("css", readFileSync(assetFile("src/console/style.css"), "utf8"));
  const script = hashedAsset("js", await readScript());
  const page = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Holdfast</title>
<link rel="icon" href="data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E%3Ccircle cx='8' cy='8' r='7' fill='%230b6b4f'/%3E%3C/svg%3E">
<link rel="stylesheet" href="${style.path}">
<script type="module" src="${script.path}"></script>
</head>
<body><noscript>The console needs JavaScript. "holdfast status" shows the same in a terminal.</noscript></body>
</html>
`;
  const policy = [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src data:",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join("; ");
  return {
    page: createAsset(page, "text/html; charset=utf-8"),
    headers: { "content-security-policy": policy, "referrer-policy": "no-referrer" },
    files: new Map([style, script].map(({ path, file }) => [path, file])),
  };
}

const types = { js: "text/javascript; charset=utf-8", css: "text/css; charset=utf-8" } as const;

function hashedAsset(
  extension: keyof typeof types,
  text: string,
): { readonly path: string; readonly file: Asset } {
  const digest = createHash("sha256").update(text).digest("hex").slice(0, 12);
  return { path: `/console/${digest}.${extension}`, file: createAsset(text, types[extension]) };
}

function createAsset(text: string, type: string): Asset {
  const body = Buffer.from(text);
  return { type, body, gzipped: gzipSync(body) };
}

async function readScript(): Promise<string> {
  if (isBundled) return readFileSync(assetFile("src/console/console.js"), "utf8");
  const { consoleScript } = (await import(
    pathToFileURL(join(packageDirectory, "scripts", "console.ts")).href
  )) as {
    readonly consoleScript: (root: string) => Promise<{ text: string }>;
  };
  return (await consoleScript(packageDirectory)).text;
}
