/** A real S3 server with a bucket, behind a connection that tests can disrupt. */
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { BucketObjects } from "../../../src/adapters/objects/bucket.ts";
import { findFreePorts } from "../../../src/adapters/system/free-port.ts";
import type { ArchiveBucket } from "../../../src/core/model/topology.ts";
import { sha256, signForAws } from "../../../src/host/network/aws-signature.ts";
import { adminKey, isInstalled, s3Program, writerKey } from "./s3-programs.ts";

/** Why tests with a real server cannot run here, or empty if they can. */
export const whyNoS3 = isInstalled
  ? ""
  : "the S3 server is not installed: scripts/install-test-parts.sh does it where micromamba is";

/**
 * What happens to a request: `pass` it on, respond with a status, truncate or delay the response,
 * or never respond. `replace` forwards it without its condition, as if the store had no conditional writes.
 */
export type Fault = "pass" | "half" | "never" | "slow" | "replace" | number;

type Choice = (method: string, path: string) => Fault | Promise<Fault>;

export interface S3Server extends AsyncDisposable {
  readonly place: ArchiveBucket;
  /** Credentials that may neither read nor list. */
  readonly writeOnlyFile: string;
  /** Decides what happens to each request. */
  disturb(choose: Choice): void;
  /** Creates a bucket that locks each object for a day. `destroy` resolves with the status of an attempt to delete one permanently. */
  lockedBucket(): Promise<{ readonly place: ArchiveBucket; destroy(name: string): Promise<number> }>;
}

export async function startS3(host = "127.0.0.1"): Promise<S3Server> {
  const root = mkdtempSync(join(tmpdir(), "holdfast-s3-"));
  const fileFor = ({ id, secret }: typeof writerKey) => {
    const file = join(root, `${id}.credentials`);
    writeFileSync(file, `[default]\naws_access_key_id = ${id}\naws_secret_access_key = ${secret}\n`);
    return file;
  };
  const [credentialsFile, writeOnlyFile] = [fileFor(adminKey), fileFor(writerKey)];
  const [s3, front] = (await findFreePorts(2)) as [number, number];
  const program = await s3Program(root, s3);
  // SeaweedFS logs to the directory for temporary files.
  const env = { ...process.env, ...program.env, TMPDIR: root };
  const server = spawn(program.file, program.args, { stdio: "ignore", cwd: root, env });
  let choose: Choice = () => "pass";
  const relay = async (asked: IncomingMessage, answer: ServerResponse) => {
    const fault = await choose(asked.method ?? "", asked.url ?? "");
    if (fault === "never") return;
    if (typeof fault === "number") {
      asked.resume();
      answer.writeHead(fault, { "content-type": "application/xml" });
      answer.end("<Error><Code>Disturbed</Code><Message>by the test</Message></Error>");
      return;
    }
    const { url: path = "", method = "" } = asked;
    const headers = fault === "replace" ? withoutCondition(asked, s3) : asked.headers;
    const onward = request({ host: "127.0.0.1", port: s3, path, method, headers }, (from) => {
      const parts: Buffer[] = [];
      from.on("data", (part: Buffer) => parts.push(part));
      from.on("end", () => {
        const body = Buffer.concat(parts);
        setTimeout(
          () => {
            answer.writeHead(from.statusCode ?? 500, { ...from.headers, "content-length": body.length });
            if (fault === "half") {
              answer.write(body.subarray(0, body.length / 2));
              setTimeout(() => answer.destroy(), 20);
            } else answer.end(body);
          },
          fault === "slow" ? 1500 : 0,
        );
      });
    });
    onward.on("error", () => answer.destroy());
    // The sender may be killed.
    pipeline(asked, onward, () => undefined);
  };
  const proxy = createServer((asked, answer) => void relay(asked, answer));
  await new Promise<void>((resolve) => proxy.listen(front, host, resolve));
  const place: ArchiveBucket = {
    kind: "s3",
    endpoint: `http://${host}:${front}`,
    bucket: "archive",
    prefix: "test",
    region: "us-east-1",
    jurisdiction: "eu",
    credentialsFile,
  };
  const close = async () => {
    proxy.closeAllConnections();
    proxy.close();
    server.kill("SIGKILL");
    await new Promise((resolve) =>
      server.exitCode === null ? server.once("close", resolve) : resolve(null),
    );
    rmSync(root, { recursive: true, force: true });
    for (const file of program.leftovers ?? []) rmSync(file, { force: true });
  };
  for (let left = 600; ; left--) {
    if (await makeBucket(place)) break;
    if (left === 0) {
      await close();
      throw new Error("the S3 server did not start");
    }
    await sleep(200);
  }
  await program.setUp?.();
  return {
    place,
    writeOnlyFile,
    lockedBucket: () => lock({ ...place, bucket: "locked" }),
    disturb: (next) => {
      choose = next;
    },
    [Symbol.asyncDispose]: close,
  };
}

/** The condition is signed, so the rest is signed again. */
function withoutCondition({ url: path = "", method = "", headers }: IncomingMessage, port: number) {
  const url = new URL(`http://127.0.0.1:${port}${path}`);
  const kept = Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) =>
      /^x-amz-(content|checksum)-sha256$/.test(name) ? [[name, String(value)]] : [],
    ),
  );
  const payload = kept["x-amz-content-sha256"] ?? "";
  const asked = { method, url, headers: kept, payload, region: "us-east-1", service: "s3", at: new Date() };
  return { ...signForAws(asked, adminKey), "content-length": headers["content-length"] };
}

/** The product's client cannot create buckets. `rest` follows the bucket's name in the URL. */
function ask({ endpoint, bucket, region }: ArchiveBucket, method: string, rest = "", own = {}, body = "") {
  const url = new URL(`${endpoint}/${bucket}${rest}`);
  const payload = sha256(body);
  const headers = { ...own, "x-amz-content-sha256": payload };
  const signed = signForAws(
    { method, url, headers, payload, region, service: "s3", at: new Date() },
    adminKey,
  );
  return fetch(url, { method, headers: signed, signal: AbortSignal.timeout(20_000), ...(body && { body }) });
}

async function lock(place: ArchiveBucket) {
  const rule = "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>";
  const settings = `<ObjectLockConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><ObjectLockEnabled>Enabled</ObjectLockEnabled>${rule}</ObjectLockConfiguration>`;
  for (const answer of [
    await ask(place, "PUT", "", { "x-amz-bucket-object-lock-enabled": "true" }),
    await ask(place, "PUT", "?object-lock=", {}, settings),
  ])
    if (!answer.ok) throw new Error(`the S3 server locks no bucket: ${await answer.text()}`);
  const destroy = async (name: string) => {
    const path = `/${place.prefix}/${name}`;
    const version = (await ask(place, "HEAD", path)).headers.get("x-amz-version-id");
    return (await ask(place, "DELETE", `${path}?versionId=${version}`)).status;
  };
  return { place, destroy };
}

async function makeBucket(place: ArchiveBucket): Promise<boolean> {
  const signal = AbortSignal.timeout(2000);
  // A first object proves that the server has space.
  const isMade = await ask(place, "PUT").then(
    ({ ok, status }) => ok || status === 409,
    () => false,
  );
  if (!isMade) return false;
  return new BucketObjects(place, "ready").put("probe", Buffer.from("ready"), signal).then(
    () => true,
    () => false,
  );
}
