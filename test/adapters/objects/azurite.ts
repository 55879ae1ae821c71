/** Azurite, Microsoft's emulator of Azure Blob Storage, on loopback and without telemetry. */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { ContainerSASPermissions } from "@azure/storage-blob";
import { azureClient } from "../../../src/adapters/objects/azure-client.ts";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import type { ArchiveContainer } from "../../../src/core/model/topology.ts";

const program = "/opt/holdfast-azurite/node_modules/azurite/dist/src/blob/main.js";
export const whyNoAzurite = !existsSync(program) && "Azurite is not installed: scripts/install-test-parts.sh";

/** With `tls`, it also accepts bearer tokens. The caller must trust the certificate. */
export async function startAzurite(tls?: { readonly cert: string; readonly key: string }) {
  const root = mkdtempSync(join(tmpdir(), "holdfast-azurite-"));
  const port = await freePort();
  const [account, key] = ["holdfast", randomBytes(64).toString("base64")];
  const args = [
    "--blobHost",
    "127.0.0.1",
    "--blobPort",
    String(port),
    "--location",
    root,
    "--silent",
    "--disableTelemetry",
  ];
  const secure = tls ? ["--cert", tls.cert, "--key", tls.key, "--oauth", "basic"] : [];
  const server = spawn(process.execPath, [program, ...args, ...secure], {
    env: { AZURITE_ACCOUNTS: `${account}:${key}` },
    stdio: ["ignore", "pipe", "inherit"],
  });
  const closed = once(server, "close");
  const close = async () => {
    server.kill("SIGKILL");
    await closed;
    rmSync(root, { recursive: true, force: true });
  };
  const fileWith = (secret: string) => {
    const file = join(root, randomBytes(4).toString("hex"));
    writeFileSync(file, `${secret}\n`);
    return file;
  };
  const endpoint = `${tls ? "https" : "http"}://127.0.0.1:${port}/${account}`;
  // Every test keeps `credentialsFile` unless it has its own identity endpoint: the library would ask the cloud's metadata address.
  const place = {
    ...({
      kind: "azure",
      account,
      container: "archive",
      prefix: "test",
      jurisdiction: "home",
      endpoint,
    } as const),
    credentialsFile: fileWith(key),
  } satisfies ArchiveContainer;
  try {
    for await (const line of createInterface(server.stdout)) if (line.includes("listens")) break;
    const client = await azureClient(place)();
    await client.create();
    /** A SAS for the container, with permissions such as `rwdl`. */
    const sasWith = async (permissions: string, expiresOn = new Date(Date.now() + 3_600_000)) =>
      new URL(
        await client.generateSasUrl({ permissions: ContainerSASPermissions.parse(permissions), expiresOn }),
      ).search;
    return { place, key, fileWith, sasWith, [Symbol.asyncDispose]: close };
  } catch (error) {
    await close();
    throw error;
  }
}
