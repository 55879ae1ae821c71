/** An S3 server in memory, for the quirks of stores that tests cannot run. It passes the same contract as the real one. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import type { ArchiveBucket } from "../../../src/core/model/topology.ts";

export type Reply = readonly [status: number, body: string | Buffer];

export const s3Error = (status: number, code: string): Reply => [
  status,
  `<Error><Code>${code}</Code></Error>`,
];

interface Quirks {
  /** Runs first; undefined: the store handles the request. */
  intercept?: (request: IncomingMessage) => Reply | undefined;
  ignoresConditions?: boolean;
  /** `v1`: knows `marker`, and neither tokens nor `start-after`. `stuck`: always returns the first page. */
  listing?: "v1" | "stuck";
}

const pageSize = 2;

export async function startFakeS3(quirks: Quirks = {}) {
  const objects = new Map<string, Buffer>();
  const list = (query: URLSearchParams): Reply => {
    const token = query.get("continuation-token")?.replaceAll('"', "");
    const after = { v1: query.get("marker"), stuck: "", v2: token ?? query.get("start-after") }[
      quirks.listing ?? "v2"
    ];
    const keys = [...objects.keys()].filter(
      (key) => key.startsWith(query.get("prefix") ?? "") && (after ?? "") < key,
    );
    const page = keys.sort().slice(0, pageSize);
    const entries = page.map(
      (key) =>
        `<Contents><Key>${key}</Key><Size>${objects.get(key)?.length}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>`,
    );
    const next = quirks.listing
      ? ""
      : `<NextContinuationToken>&#34;${page.at(-1)}&#x22;</NextContinuationToken>`;
    const isTruncated = `<IsTruncated>${pageSize < keys.length}</IsTruncated>`;
    return [200, `<ListBucketResult>${isTruncated}${next}${entries.join("")}</ListBucketResult>`];
  };
  const handle = ({ method, url = "", headers }: IncomingMessage, body: Buffer): Reply => {
    const { pathname, searchParams } = new URL(url, "http://localhost");
    const key = pathname.slice(headers.host?.startsWith("archive.") ? 1 : "/archive/".length);
    if (key === "") return list(searchParams);
    const stored = objects.get(key);
    if (method === "GET") return stored ? [200, stored] : s3Error(404, "NoSuchKey");
    if (stored && headers["if-none-match"] && !quirks.ignoresConditions)
      return s3Error(412, "PreconditionFailed");
    if (method === "PUT") objects.set(key, body);
    else objects.delete(key);
    return [method === "PUT" ? 200 : 204, ""];
  };
  const server = createServer((request, response) => {
    void buffer(request).then(
      (body) => {
        const [status, content] = quirks.intercept?.(request) ?? handle(request, body);
        response.writeHead(status).end(content);
      },
      () => response.destroy(),
    );
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const folder = mkdtempSync(join(tmpdir(), "holdfast-fake-s3-"));
  const credentialsFile = join(folder, "credentials");
  writeFileSync(credentialsFile, "aws_access_key_id = holdfast\naws_secret_access_key = secret\n");
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const bucket: ArchiveBucket = {
    kind: "s3",
    endpoint,
    bucket: "archive",
    prefix: "",
    region: "us-east-1",
    jurisdiction: "eu",
    credentialsFile,
  };
  return {
    bucket,
    objects,
    quirks,
    folder,
    [Symbol.dispose]() {
      server.closeAllConnections();
      server.close();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
