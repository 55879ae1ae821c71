/** Reads PostgreSQL's own list of the files in a base backup (backup manifest format, versions 1 and 2). */
import { createHash, type Hash } from "node:crypto";
import type { ChecksumAlgorithm, ListedFile } from "../../../core/model/database/backup.ts";
import { parseLsn } from "../../../core/model/database/lsn.ts";
import { crc32c } from "../replication/crc32c.ts";
import type { TimelineRange } from "../replication/local-timeline.ts";

export interface Manifest {
  readonly files: readonly ListedFile[];
  /** The WAL that the backup needs to become consistent, oldest first. */
  readonly wal: readonly TimelineRange[];
}

/** Throws a RangeError with the reason if the manifest was altered or cut short. */
export function readManifest(bytes: Buffer): Manifest {
  // The last line contains the SHA-256 of all lines before it.
  const last = bytes.lastIndexOf('"Manifest-Checksum"');
  const end = last < 0 ? -1 : bytes.lastIndexOf("\n", last) + 1;
  if (end <= 0) throw new RangeError("it is incomplete: the checksum at its end is missing");
  const told = /^"Manifest-Checksum": "([0-9a-f]{64})"}\s*$/.exec(bytes.toString("latin1", end))?.[1];
  const sum = createHash("sha256").update(bytes.subarray(0, end)).digest("hex");
  if (told !== sum) throw new RangeError("it has changed: its own checksum does not match");
  const text = JSON.parse(bytes.toString("utf8")) as Written;
  const version = text["PostgreSQL-Backup-Manifest-Version"];
  if (version !== 1 && version !== 2)
    throw new RangeError(`the manifest has version ${version}; only 1 and 2 are supported`);
  return {
    files: text.Files.map((file) => ({
      path: file.Path ?? Buffer.from(file["Encoded-Path"] ?? "", "hex").toString("utf8"),
      bytes: file.Size,
      algorithm: algorithmOf(file["Checksum-Algorithm"]),
      checksum: file.Checksum ?? "",
    })),
    wal: text["WAL-Ranges"].map((range) => ({
      timeline: range.Timeline,
      begin: parseLsn(range["Start-LSN"]),
      end: parseLsn(range["End-LSN"]),
    })),
  };
}

interface Written {
  readonly "PostgreSQL-Backup-Manifest-Version": number;
  readonly Files: readonly {
    readonly Path?: string;
    readonly "Encoded-Path"?: string;
    readonly Size: number;
    readonly "Checksum-Algorithm"?: string;
    readonly Checksum?: string;
  }[];
  readonly "WAL-Ranges": readonly {
    readonly Timeline: number;
    readonly "Start-LSN": string;
    readonly "End-LSN": string;
  }[];
}

const algorithms: readonly ChecksumAlgorithm[] = ["NONE", "CRC32C", "SHA224", "SHA256", "SHA384", "SHA512"];

function algorithmOf(name = "NONE"): ChecksumAlgorithm {
  const known = algorithms.find((each) => each === name);
  if (known === undefined) throw new RangeError(`it uses an unknown kind of checksum: ${name}`);
  return known;
}

/** Computes the checksum of a file while it is read, in the notation of a manifest. */
export class FileSum {
  readonly #hash: Hash | null;
  readonly #algorithm: ChecksumAlgorithm;
  #crc = 0;

  constructor(algorithm: ChecksumAlgorithm) {
    this.#algorithm = algorithm;
    this.#hash = algorithm.startsWith("SHA") ? createHash(algorithm.toLowerCase()) : null;
  }

  update(bytes: Buffer): void {
    this.#hash?.update(bytes);
    if (this.#algorithm === "CRC32C") this.#crc = crc32c(bytes, this.#crc);
  }

  hex(): string {
    if (this.#algorithm === "NONE") return "";
    if (this.#hash) return this.#hash.digest("hex");
    // The bytes in memory order: little endian.
    const bytes = Buffer.alloc(4);
    bytes.writeUInt32LE(this.#crc);
    return bytes.toString("hex");
  }
}
