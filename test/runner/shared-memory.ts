/** Loaded before each test file. At its exit, removes what its killed PostgreSQL servers left in /dev/shm. */
import { spawnSync } from "node:child_process";
import { isMainThread } from "node:worker_threads";
import {
  headerReader,
  removeDynamicSegments,
} from "../../src/adapters/postgres/server/process/shared-memory.ts";
import { textIn } from "../../src/host/files/best-effort.ts";
import { ipcOwner } from "./own-network.ts";

// Only in its own IPC namespace does every segment belong to this file.
if (isMainThread && process.env[ipcOwner] === String(process.pid))
  process.on("exit", () => {
    for (const [, id = ""] of textIn("/proc/sysvipc/shm").matchAll(/^\s*-?\d+\s+(\d+)/gm))
      removeDynamicSegments(id, spawnSync("perl", headerReader(id)).stdout ?? Buffer.alloc(0));
  });
