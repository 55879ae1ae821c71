/**
 * The start-up packet of a PostgreSQL client, read and written again: an edge adds where the client is, a gate reads it.
 *
 * Behind a proxy PostgreSQL sees one address for everybody. Parameters with a dot in their names are the client's own to
 * PostgreSQL (`current_setting('holdfast.client_address', true)`), so a gate that does not know them passes them on.
 *
 * Source: PostgreSQL 18, "Message Formats", StartupMessage: length, version, then names and values that end in a zero byte each,
 * and one zero byte.
 */

import type { Socket } from "node:net";
import type { RegionName } from "../../../core/model/id.ts";

const addressParameter = "holdfast.client_address";
const regionParameter = "holdfast.client_region";
/** Between edge and gate alone. One that does not know them passes them on, and PostgreSQL keeps them for the session. */
const hostParameter = "holdfast.client_host";
const movesParameter = "holdfast.moves";
const firstKeyParameter = "holdfast.first_key";
/** PostgreSQL keeps it too: a session that moves asks for it (`session-question.ts`). */
const readsParameter = "holdfast.reads";

const forGate = { [hostParameter]: null, [movesParameter]: null, [firstKeyParameter]: null };

/** Where a client is. */
export interface ClientPlace {
  /** `host:port`. */
  readonly address: string;
  /** Of the edge through which it came; null: it came without one that tells it. */
  readonly region: RegionName | null;
  /** Of that edge; absent: its host has the name of the region. */
  readonly hostName?: string | undefined;
}

/** PostgreSQL's own limit (MAX_STARTUP_PACKET_LENGTH). */
export const startMaxBytes = 10_000;

type Parameters = ReadonlyMap<string, string>;

/** Null: another packet, or one that does not keep to the format, which PostgreSQL refuses itself. */
function readParameters(packet: Buffer): Parameters | null {
  // Version 3.x; requests to cancel or encrypt have numbers of their own.
  if (packet.length < 9 || packet.readUInt16BE(4) !== 3 || packet.at(-1) !== 0) return null;
  const texts = packet.toString("latin1", 8, packet.length - 1).split("\0");
  // The last value ends in a zero byte as well.
  if (texts.pop() !== "" || texts.length % 2 !== 0) return null;
  const parameters = new Map<string, string>();
  for (let at = 0; at < texts.length; at += 2) parameters.set(texts[at] as string, texts[at + 1] as string);
  return parameters;
}

/**
 * The same packet with `more`, which takes the place of what has the same name; null: it is taken out. Values are cleared of what is
 * not ASCII.
 */
function withParameters(packet: Buffer, more: Readonly<Record<string, string | null>>): Buffer {
  const parameters = readParameters(packet);
  if (parameters === null) return packet;
  const all = new Map(parameters);
  for (const [name, value] of Object.entries(more))
    if (value === null) all.delete(name);
    else all.set(name, value.replace(/[^ -~]/g, "?"));
  const text = [...all].map(([name, value]) => `${name}\0${value}\0`).join("");
  const next = Buffer.concat([packet.subarray(0, 8), Buffer.from(`${text}\0`, "latin1")]);
  if (startMaxBytes < next.length) return packet;
  next.writeUInt32BE(next.length, 0);
  return next;
}

export function addressOf({ remoteAddress = "unknown", remotePort = 0 }: Socket): string {
  const host = remoteAddress.replace(/^::ffff:/, "");
  return host.includes(":") ? `[${host}]:${remotePort}` : `${host}:${remotePort}`;
}

/**
 * The same packet, telling where the client is, and that its session can begin elsewhere. `firstKey`: what the client was told to
 * cancel it by, where this one goes on for another. `onlyReads`: a standby may serve it, and the primary lets it only read as well.
 */
export function located(
  packet: Buffer,
  { address, region, hostName }: ClientPlace,
  { firstKey = null, onlyReads = false }: { readonly firstKey?: Buffer | null; readonly onlyReads?: boolean },
): Buffer {
  return withParameters(packet, {
    [addressParameter]: address,
    [hostParameter]: hostName ?? null,
    ...(region !== null && { [regionParameter]: region }),
    ...(isReplication(readParameters(packet)) ? {} : { [movesParameter]: "on" }),
    [firstKeyParameter]: firstKey && firstKey.toString("hex"),
    ...(onlyReads && { [readsParameter]: "on", default_transaction_read_only: "on" }),
  });
}

export interface SessionStart {
  readonly user: string;
  readonly database: string;
  /** Its edge can begin it elsewhere. */
  readonly canMove: boolean;
  readonly firstKey: string | null;
  /** Its options let commits wait for no standby. */
  readonly isEarly: boolean;
  /** A standby may serve it. */
  readonly onlyReads: boolean;
  /** It speaks the replication protocol, as `pg_basebackup` and consumers of logical slots do. */
  readonly isReplication: boolean;
  /** The packet without what is for the gate alone. */
  readonly rest: Buffer;
}

export function startOf(packet: Buffer): SessionStart {
  const parameters = readParameters(packet);
  const canMove = parameters?.get(movesParameter) === "on";
  const user = parameters?.get("user") ?? "";
  return {
    user,
    database: parameters?.get("database") ?? user,
    canMove,
    firstKey: parameters?.get(firstKeyParameter) ?? null,
    isEarly: isAsynchronousLevel(synchronousCommitIn(parameters)),
    onlyReads: parameters?.get(readsParameter) === "on",
    isReplication: isReplication(parameters),
    rest: canMove ? withParameters(packet, forGate) : packet,
  };
}

/** As an edge has told it; null: none has. */
export function placeIn(packet: Buffer): ClientPlace | null {
  const parameters = readParameters(packet);
  const address = parameters?.get(addressParameter);
  if (address === undefined) return null;
  const hostName = parameters?.get(hostParameter);
  return { address, region: parameters?.get(regionParameter) ?? null, ...(hostName && { hostName }) };
}

/** A client that has no `application_name` is given one that tells where it is: `pg_stat_activity` shows it. */
export function introduced(packet: Buffer, { address, region }: ClientPlace): Buffer {
  const parameters = readParameters(packet);
  if (parameters === null || isReplication(parameters) || hasOwnName(parameters)) return packet;
  return withParameters(packet, { application_name: region === null ? address : `${address} ${region}` });
}

/** PostgreSQL takes `database`, or a truth value that may be cut short. */
function isReplication(parameters: Parameters | null): boolean {
  return !/^(f|of|n|0)/i.test(parameters?.get("replication") ?? "off");
}

function hasOwnName(parameters: Parameters): boolean {
  return parameters.has("application_name") || /application[_-]name/i.test(parameters.get("options") ?? "");
}

/** Whether commits with this `synchronous_commit` do not wait for a standby to flush them. */
export function isAsynchronousLevel(level: string): boolean {
  return ["off", "local", "remote_write", "false", "no", "0"].includes(level.toLowerCase());
}

function synchronousCommitIn(parameters: Parameters | null): string {
  const inOptions = [...(parameters?.get("options") ?? "").matchAll(/synchronous[_-]commit=(\w+)/gi)];
  return parameters?.get("synchronous_commit") ?? inOptions.at(-1)?.[1] ?? "";
}
