/** Size of a topology's routing table, compared with the largest value that the control store accepts. */
import { encodeTable, tableBytesMax, tableSizeProblem } from "../../agent/store/table-text.ts";
import type { Problem, SourceSpan } from "../../core/config/decoding/problem.ts";
import { firstTable } from "../../core/machine/routing.ts";
import type { Topology } from "../../core/model/topology.ts";

/** `validate` warns above this fraction of the limit. */
const warningThreshold = 0.8;

export interface TableSize {
  readonly bytes: number;
  readonly bytesMax: number;
}

/** `digest` returns the hexadecimal SHA-256 of a text. */
export function tableSizeWarnings(
  read: {
    readonly topology: Topology;
    readonly places: ReadonlyMap<string, SourceSpan>;
    readonly file: string;
  },
  digest: (text: string) => string,
): { readonly room: TableSize; readonly warnings: readonly Problem[] } {
  const table = firstTable(read.topology, digest);
  // Placeholders with the length of a real key ID and signature.
  const text = encodeTable({ table, keyId: "0".repeat(16), signature: "0".repeat(88) });
  const room = { bytes: Buffer.byteLength(text), bytesMax: tableBytesMax };
  const path = `Topology/${read.topology.name}`;
  const location = {
    file: read.file,
    path,
    related: [],
    ...(read.places.get(path) ?? { line: 1, column: 1, length: 1 }),
  };
  const because = tableSizeProblem(text);
  if (because !== null) {
    const [message = "", hint = ""] = because.split(": ");
    return {
      room,
      warnings: [
        { severity: "error", message: `${message}, so no edge would receive it`, hint, ...location },
      ],
    };
  }
  if (room.bytes <= warningThreshold * room.bytesMax) return { room, warnings: [] };
  const message = `the routing table takes ${describeTableSize(room)}`;
  const hint =
    "shorten the services' pages (levels.page.body) or split the topology before the table reaches the limit";
  return { room, warnings: [{ severity: "warning", message, hint, ...location }] };
}

export function describeTableSize({ bytes, bytesMax }: TableSize): string {
  return `${Math.ceil(bytes / 1024)} of ${bytesMax / 1024} KiB, the size limit of a value in the control store`;
}
