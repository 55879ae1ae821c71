/**
 * Serves the manual at `/manual/`, without a login, the control store or another host.
 *
 * An installed package includes the site, and a checkout renders it on the first request. An agent whose manual
 * is never opened keeps none of it in memory.
 */
import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { extname } from "node:path";
import { promisify } from "node:util";
import { gunzipSync } from "node:zlib";
import { assetFile, isInstalled, packageDirectory } from "../../host/program-file.ts";

const types: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".json": "application/json",
  ".png": "image/png",
  ".svg": "image/svg+xml",
};

const policy = [
  "default-src 'self'",
  "img-src 'self' data:",
  "base-uri 'none'",
  "form-action 'self'",
  "frame-ancestors 'none'",
].join("; ");

interface SiteFile {
  readonly gzipped: Uint8Array<ArrayBuffer>;
  /** Unpacked once, for the first client that does not accept gzip. */
  plain?: Uint8Array<ArrayBuffer>;
}

let site: Promise<ReadonlyMap<string, SiteFile>> | null = null;

/** Returns null if the path is not the manual's. */
export async function manualResponse({ url, headers }: Request): Promise<Response | null> {
  const { pathname } = new URL(url);
  // Relative, like every link of the site, so that a proxy may add a prefix.
  if (pathname === "/manual") return new Response(null, { status: 302, headers: { location: "manual/" } });
  if (!pathname.startsWith("/manual/")) return null;
  // After a failure, the next request retries.
  site ??= readSite().catch((error: unknown) => {
    site = null;
    throw error;
  });
  const path = pathname.replace(/\/$/, "/index.html").slice("/manual/".length);
  const file = (await site).get(path);
  if (!file) return new Response("The manual has no such page. Its index is at /manual/.\n", { status: 404 });
  const acceptsGzip = /\bgzip\b/.test(headers.get("accept-encoding") ?? "");
  if (!acceptsGzip) file.plain ??= new Uint8Array(gunzipSync(file.gzipped));
  return new Response(acceptsGzip ? file.gzipped : file.plain, {
    headers: {
      "content-type": types[extname(path)] ?? "application/octet-stream",
      ...(acceptsGzip && { "content-encoding": "gzip" }),
      vary: "accept-encoding",
      // Long enough for several searches, and short enough to follow an upgrade.
      "cache-control": "max-age=300",
      "content-security-policy": policy,
      "referrer-policy": "no-referrer",
      "x-content-type-options": "nosniff",
    },
  });
}

async function readSite(): Promise<ReadonlyMap<string, SiteFile>> {
  const packed = isInstalled
    ? await readFile(assetFile("src/console/manual.json"), "utf8")
    : await renderSite();
  return new Map(
    Object.entries(JSON.parse(packed) as Record<string, string>).map(([path, content]) => [
      path,
      { gzipped: new Uint8Array(Buffer.from(content, "base64")) },
    ]),
  );
}

/** In another process, because rendering would block the agent's event loop for longer than a lease allows. */
async function renderSite(): Promise<string> {
  const options = { cwd: packageDirectory, timeout: 120_000, maxBuffer: 32 * 1024 * 1024 };
  return (await promisify(execFile)(process.execPath, ["scripts/manual-site.ts"], options)).stdout;
}
