/** The record `topology` of the control store as text, and the topologies in it. Each text is compiled once. */

import { deflateRawSync, inflateRawSync } from "node:zlib";
import { z } from "zod";
import type { RolloutRecord, StoredTopology } from "../../core/model/rollout.ts";
import type { Topology } from "../../core/model/topology.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { RecordSigner } from "../../ports/secrets.ts";

/** Of the text of a topology. With thousands of services it has some megabytes, and a tenth of that in the control store. */
export const topologyBytesMax = 16 * 2 ** 20;

const whole = z.number().int().nonnegative();
const span = z.number().nonnegative();
const stored = z.looseObject({
  number: whole,
  digest: z.string(),
  profile: z.string().optional(),
  packed: z.string(),
  keyId: z.string(),
  signature: z.string(),
  adminSignature: z.string().optional(),
});

const record = z.looseObject({
  schema: z.literal(1),
  next: stored,
  before: stored,
  by: z.string(),
  why: z.string().default(""),
  at: z.number(),
  regions: z.array(z.string()).max(1000),
  reached: whole,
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

/** null: the text is no such record. */
export const decodeRollout = (text: string) => readAs<RolloutRecord>(record, text);

export function packTopology(
  text: string,
  number: number,
  digest: string,
  seal: RecordSigner,
): StoredTopology {
  const packed = deflateRawSync(text).toString("base64");
  return { number, digest, packed, ...seal.sign(signedText({ number, digest, packed })) };
}

/** Throws if it is not the work of `packTopology`, with a key that is accepted. */
export function unpackTopology(stored: StoredTopology, seal: RecordSigner): string {
  if (!seal.verify(signedText(stored), stored.keyId, stored.signature, stored.adminSignature))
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
export interface TopologyInForce {
  readonly topology: Topology;
  readonly text: string;
  /** Of the rollout that it came with; 0: it is the file of this host. */
  readonly number: number;
  /** ROLLOUT-4. */
  readonly overrides: number | null;
}

export function createTopologyReader(options: {
  /** A string says why the text cannot be used. Rejects if another attempt may tell. */
  readonly compile: (text: string) => Promise<Topology | string>;
  readonly seal: RecordSigner;
}) {
  let last: { readonly text: string; readonly compiled: Promise<Topology | string> } | null = null;
  /** Each text once: one of thousands of services takes seconds. */
  const compile = (text: string): Promise<Topology | string> => {
    if (text === last?.text) return last.compiled;
    const compiled = options.compile(text);
    last = { text, compiled };
    compiled.catch(() => {
      if (last?.compiled === compiled) last = null;
    });
    return compiled;
  };

  /** A string says why it cannot be used here. */
  const open = async (stored: StoredTopology): Promise<TopologyInForce | string> => {
    const { number, digest } = stored;
    try {
      const text = unpackTopology(stored, options.seal);
      const topology = await compile(text);
      if (typeof topology === "string") return `topology ${number} is not valid here: ${topology}`;
      if (topology.digest !== digest)
        return `this version of Holdfast interprets topology ${number} differently`;
      return { topology, text, number, overrides: null };
    } catch (error) {
      return `topology ${number} cannot be read: ${(error as Error).message}`;
    }
  };

  return { compile, open };
}
