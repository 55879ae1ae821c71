/** The S3 servers that tests can run: SeaweedFS, or MinIO with HOLDFAST_TEST_S3=minio. */
import { execFile } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { findFreePorts } from "../../../src/adapters/system/free-port.ts";

export const adminKey = { id: "holdfast", secret: "admin-secret", sessionToken: "" };
/** It may neither read nor list. */
export const writerKey = { id: "writer", secret: "writer-secret" };

interface S3Program {
  readonly file: string;
  readonly args: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** Runs once the server responds. */
  readonly setUp?: () => Promise<void>;
  /** Files that it leaves outside its directory. */
  readonly leftovers?: readonly string[];
}

/** `scripts/install-test-parts.sh` installs into the last directory. */
const find = (name: string) =>
  [...(process.env.PATH ?? "").split(delimiter), "/opt/holdfast-parts/bin"]
    .map((directory) => join(directory, name))
    .find((path) => existsSync(path)) ?? "";

const isMinio = process.env.HOLDFAST_TEST_S3 === "minio";
const file = find(isMinio ? "minio" : "weed");
export const isInstalled = file !== "";
/** The HTTP status with which the server refuses to delete a locked version. */
export const lockedStatus = isMinio ? 400 : 403;
export const s3Program = isMinio ? minio : seaweed;

async function seaweed(root: string, port: number): Promise<S3Program> {
  const identity = ({ id, secret }: typeof writerKey, actions: readonly string[]) => ({
    name: id,
    actions,
    credentials: [{ accessKey: id, secretKey: secret }],
  });
  const identities = [identity(adminKey, ["Admin", "Read", "Write", "List"]), identity(writerKey, ["Write"])];
  writeFileSync(join(root, "s3.json"), JSON.stringify({ identities }));
  // Each part has a second port for its own protocol.
  const [master, volume, filer, ...grpc] = await findFreePorts(7);
  const parts = Object.entries({ master, volume, filer, s3: port });
  const sockets = [...parts.map(([part], at) => `${part}-grpc-${grpc[at]}`), `filer-${filer}`, `s3-${port}`];
  return {
    file,
    args: [
      "server",
      `-dir=${root}`,
      "-ip=127.0.0.1",
      "-volume.max=40",
      "-master.volumeSizeLimitMB=64",
      "-filer",
      "-s3",
      `-s3.config=${join(root, "s3.json")}`,
      ...parts.flatMap(([part, number], at) => [`-${part}.port=${number}`, `-${part}.port.grpc=${grpc[at]}`]),
      // This port is the same for all servers, so a second one would exit.
      "-s3.port.iceberg=0",
    ],
    leftovers: sockets.map((name) => `/tmp/seaweedfs-${name}.sock`),
  };
}

async function minio(root: string, port: number): Promise<S3Program> {
  const env = {
    HOME: root,
    MINIO_ROOT_USER: adminKey.id,
    MINIO_ROOT_PASSWORD: adminKey.secret,
    MINIO_BROWSER: "off",
    MINIO_UPDATE: "off",
    MC_HOST_test: `http://${adminKey.id}:${adminKey.secret}@127.0.0.1:${port}`,
  };
  // Debian's Midnight Commander has the same name as MinIO's client.
  const admin = (...args: readonly string[]) =>
    promisify(execFile)(join(file, "../mc"), ["admin", ...args], { env });
  return {
    file,
    args: ["server", join(root, "data"), "--address", `127.0.0.1:${port}`],
    env,
    async setUp() {
      await admin("user", "add", "test", writerKey.id, writerKey.secret);
      await admin("policy", "attach", "test", "writeonly", "--user", writerKey.id);
    },
  };
}
