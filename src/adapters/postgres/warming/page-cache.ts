/** The port `page-cache` for a PostgreSQL member. Loading uses only its files, so it cannot conflict with replay. */
import { constants } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { textIn } from "../../../host/files/best-effort.ts";
import { noFollow } from "../../../host/files/no-follow.ts";
import { type PageCache, relationFilePattern } from "../../../ports/page-cache.ts";
import type { OpenRequest } from "../open-request.ts";
import type { Server } from "../server/server.ts";
import { HotPages } from "./hot-pages.ts";

export function openPageCache(server: Server, { memoryBytes = 2 ** 30, clock }: OpenRequest): PageCache {
  // `shared_buffers` take another quarter.
  const budgetBytes = memoryBytes / 2;
  const hotPages = new HotPages(server, budgetBytes, () => clock.now());
  let scratch = Buffer.alloc(0);
  return {
    budgetBytes,
    listHot: (signal) => hotPages.list(signal),
    async load(path, offset, length) {
      if (!relationFilePattern.test(path))
        throw new RangeError(`${path} is not a file of a table or an index`);
      const file = await open(join(server.dataDir, path), noFollow.read | constants.O_NONBLOCK).catch(
        (error: NodeJS.ErrnoException) => {
          // The table is unlogged, was dropped, or its creation is not replayed yet.
          if (error.code === "ENOENT") return null;
          throw error;
        },
      );
      if (file === null) return { bytes: 0, diskBytes: 0 };
      if (scratch.length < length) scratch = Buffer.allocUnsafe(length);
      try {
        const before = diskBytesRead();
        const { bytesRead: bytes } = await file.read(scratch, 0, length, offset);
        const diskBytes = diskBytesRead() - before;
        // The kernel reads ahead, but the counter also jumps when a child process exits.
        return { bytes, diskBytes: Number.isNaN(diskBytes) ? bytes : Math.min(diskBytes, 16 * bytes) };
      } finally {
        await file.close();
      }
    },
  };
}

/** What this process has read from disks, or NaN if the system does not count it. */
function diskBytesRead(): number {
  return Number(/^read_bytes: (\d+)/m.exec(textIn("/proc/self/io"))?.[1]);
}
