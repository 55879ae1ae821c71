/** Encodes and decodes the control store's `topology` record and the topologies in it. */

import { deflateRawSync, inflateRawSync } from "node:zlib";
import { z } from "zod";
import type { RolloutRecord, StoredTopology } from "../../core/model/rollout.ts";
import { withStoredDefaults } from "../../core/model/stored/defaults.ts";
import type { Topology } from "../../core/model/topology.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { RecordSigner } from "../../ports/secrets.ts";

/**
 * Limits a topology's text. Thousands of services need a few megabytes, compressed to a tenth in the control
 * store.
 */
export const topologyBytesMax = 16 * 2 ** 20;

const wholeNumber = z.number().int().nonnegative();
const span = z.number().nonnegative();
const stored = z.looseObject({
  number: wholeNumber,
  digest: z.string(),
  profile: z.string().optional(),
  adaptiveHolds: z.string().optional(),
  defaults: z.string().optional(),
  packed: z.string(),
  keyId: z.string(),
  signature: z.string(),
  adminSignature: z.string().optional(),
});

const record = z.looseObject({
  schema: z.literal(1),
  next: stored,
  before: stored,
  replaced: z.array(z.string()).optional(),
  by: z.string(),
  why: z.string().default(""),
  at: z.number(),
  regions: z.array(z.string()).max(1000),
  reached: wholeNumber,
  isWell: z.boolean().default(false),
  known: z.array(z.string()).default([]),
  wellForMs: span,
  silentMs: span,
  confirmWithinMs: span,
  confirmedBy: z.string().default(""),
  ended: z
    .looseObject({
      how: z.union([z.enum(["kept", "taken-back"]), z.string().transform((): "unknown" => "unknown")]),
      because: z.string(),
      at: z.number(),
    })
    .nullable(),
});

/** Returns null if the text is not a valid record. */
export const decodeRollout = (text: string) => readAs<RolloutRecord>(record, text);

export function packTopology(
  text: string,
  number: number,
  digest: string,
  signer: RecordSigner,
): StoredTopology {
  const packed = deflateRawSync(text).toString("base64");
  return { number, digest, packed, ...signer.sign(signedText({ number, digest, packed })) };
}

/** Throws unless the topology was signed by a trusted key. */
export function unpackTopology(stored: StoredTopology, signer: RecordSigner): string {
  if (!signer.verify(signedText(stored), stored.keyId, stored.signature, stored.adminSignature))
    throw new Error("it is not signed by a key that this region accepts; apply it again");
  return inflateRawSync(Buffer.from(stored.packed, "base64"), { maxOutputLength: topologyBytesMax }).toString(
    "utf8",
  );
}

function signedText({
  number,
  digest,
  packed,
}: Pick<StoredTopology, "number" | "digest" | "packed">): string {
  return `holdfast topology ${number} ${digest} ${packed}`;
}

/** The topology that an agent runs, with its text. */
export interface ActiveTopology {
  readonly topology: Topology;
  readonly text: string;
  /** The number of its rollout, or 0 if it comes from this host's file. */
  readonly number: number;
  /** ROLLOUT-4. */
  readonly overrides: number | null;
}

export function createTopologyReader(options: {
  /** Returns an error message if the text is invalid, and rejects on a transient failure. */
  readonly compile: (text: string) => Promise<Topology | string>;
  readonly seal: RecordSigner;
}) {
  let last: { readonly text: string; readonly compiled: Promise<Topology | string> } | null = null;
  /** Caches the last result, because compiling thousands of services takes seconds. */
  const compile = (text: string): Promise<Topology | string> => {
    if (text === last?.text) return last.compiled;
    const compiled = options.compile(text);
    last = { text, compiled };
    compiled.catch(() => {
      if (last?.compiled === compiled) last = null;
    });
    return compiled;
  };

  /** Returns the topology, or an error message if this agent cannot use it. */
  const open = async (stored: StoredTopology): Promise<ActiveTopology | string> => {
    const { number, digest } = stored;
    try {
      const text = unpackTopology(stored, options.seal);
      const topology = await compile(text);
      if (typeof topology === "string") return `topology ${number} is not valid here: ${topology}`;
      if (topology.digest !== digest)
        return `this version of Holdfast interprets topology ${number} differently`;
      return { topology: withStoredDefaults(topology, stored), text, number, overrides: null };
    } catch (error) {
      return `topology ${number} cannot be read: ${(error as Error).message}`;
    }
  };

  return { compile, open };
}
