/**
 * Changes records on an external DNS server with dynamic updates (RFC 2136, `core/dns/update.ts`). A TXT record
 * on the server holds the version (`TableVersionMarker`) of the routing table that its records come from.
 */
import { writeQuestion } from "../../core/dns/message.ts";
import { formatName, type WireName } from "../../core/dns/name.ts";
import { types } from "../../core/dns/record.ts";
import { type Reply, readReply } from "../../core/dns/reply.ts";
import { hasValidSignature, signMessage, type TsigKey } from "../../core/dns/tsig.ts";
import {
  compareVersionMarkers,
  readVersionMarker,
  type TableVersionMarker,
  updateCodes,
  versionMarkerNameOf,
  writeUpdate,
  writeUpdates,
} from "../../core/dns/update.ts";
import type { Zone } from "../../core/dns/zone.ts";
import type { Address } from "../../core/model/topology.ts";
import { queryOverTcp } from "../../host/network/dns-stream.ts";
import { hmac } from "./keys.ts";
import type { UpdateTarget } from "./updater.ts";

export interface DynamicUpdatesOptions {
  readonly server: Address;
  /** The zone's name on that server. */
  readonly zone: WireName;
  readonly key: TsigKey;
  /** Names whose addresses the edge may change. */
  readonly names: readonly WireName[];
}

const queryTimeoutMs = 3000;
const concurrentQueriesMax = 16;
/** Attempts per update. Other edges write the same zone, and the edge that loses a race checks again. */
const roundsMax = 8;

export class DynamicUpdates implements UpdateTarget {
  readonly #options: DynamicUpdatesOptions;
  /** Names that had a CNAME record on the server at the last check. */
  #cnames: readonly WireName[];
  #nextId = Math.floor(Math.random() * 65_536);

  constructor(options: DynamicUpdatesOptions) {
    this.#options = options;
    // The earlier state is unknown, so the first check writes the records once more.
    this.#cnames = options.names;
  }

  get server(): string {
    const { host, port } = this.#options.server;
    return `${host}:${port}`;
  }

  async sync(from: Zone, version: TableVersionMarker): Promise<void> {
    await this.#write(from, version, false);
    const cnames = await this.#findCnames();
    const wasCnameRemoved = this.#cnames.some((name) => !cnames.includes(name));
    this.#cnames = cnames;
    if (wasCnameRemoved) await this.#write(from, version, true);
    if (cnames.length === 0) return;
    const nameList = cnames.map((name) => formatName(name).slice(0, -1)).join(", ");
    throw new Error(
      `${nameList} has a CNAME record at ${this.server}, which ignores address records of the same name: remove the CNAME record, so that edges can write the addresses`,
    );
  }

  async #findCnames(): Promise<readonly WireName[]> {
    const { names } = this.#options;
    const cnames = new Set<WireName>();
    const queryCname = async (name: WireName) => {
      const { answers } = await this.#exchange((id) => writeQuestion(id, name, types.CNAME), false);
      if (answers.some(({ type }) => type === types.CNAME)) cnames.add(name);
    };
    // Query in parallel: hundreds of sequential queries would delay the next table for a minute.
    for (let at = 0; at < names.length; at += concurrentQueriesMax)
      await Promise.all(names.slice(at, at + concurrentQueriesMax).map(queryCname));
    return names.filter((name) => cnames.has(name));
  }

  /** `force`: write even if the server already has this table. */
  async #write(from: Zone, version: TableVersionMarker, force: boolean): Promise<void> {
    const { zone, names } = this.#options;
    for (let round = 0; round < roundsMax; round++) {
      // The reply is accepted without a signature, because Knot does not sign plain responses. A forged one could only cause another check:
      // the change itself is signed.
      const reply = await this.#exchange(
        (id) => writeQuestion(id, versionMarkerNameOf(from.origin), types.TXT),
        false,
      );
      const serverVersion = readVersionMarker(reply.answers);
      const comparison = serverVersion === null ? -1 : compareVersionMarkers(serverVersion, version);
      if (0 < comparison || (comparison === 0 && !serverVersion?.isUnfinished && !force)) return;
      let code: number = updateCodes.ok;
      for (const part of writeUpdates({ id: 0, zone, names, from, mark: version, before: serverVersion }))
        if (code === updateCodes.ok) code = (await this.#exchange((id) => writeUpdate({ ...part, id }))).code;
      if (code === updateCodes.ok) return;
      if (code !== updateCodes.exists && code !== updateCodes.absent)
        throw new Error(
          `${this.server} refuses the update with code ${code}: see the log of that DNS server`,
        );
    }
    throw new Error("other edges keep writing at the same time");
  }

  /** `requiresSignature`: drop responses that are not signed with the key. */
  async #exchange(write: (id: number) => string, requiresSignature = true): Promise<Reply> {
    const { server, key } = this.#options;
    const id = this.#nextId++ & 0xffff;
    const { message, mac } = signMessage(write(id), key, Math.floor(Date.now() / 1000), hmac);
    const serverName = this.server;
    const response = await queryOverTcp(server, message, queryTimeoutMs).catch((error: Error) => {
      throw new Error(`${serverName} does not answer: ${error.message}`, { cause: error });
    });
    const reply = readReply(response);
    if (reply === null || reply.id !== id) throw new Error(`the answer of ${serverName} cannot be read`);
    if (!requiresSignature) return reply;
    if (!reply.tsig || !hasValidSignature(response, reply.tsig, key, mac, hmac))
      throw new Error(`${serverName} does not know the key, or its clock is wrong (code ${reply.code})`);
    return reply;
  }
}
