/**
 * The logic of an authoritative DNS server, without I/O: it maps a query message to its response.
 *
 * - Queries outside the served zones are refused, so it cannot be used as a resolver.
 * - UDP responses have at most 1232 bytes, ANY requires TCP, and clients without a cookie are rate-limited
 *   (`rate-limit.ts`).
 * - Responses for existing names are cached until the next routing table. Responses that depend on the client
 *   (cookies, client subnet, TSIG) are never cached.
 */
import type { InstantMs } from "../model/time.ts";
import { answerFrom } from "./answer.ts";
import { type Body, bodyOf, headerFlags, type Query, rcodes, readQuery, writeEdns } from "./message.ts";
import { lowerCase, parentOf, rootName, type WireName } from "./name.ts";
import {
  type Cookie,
  type CookieMac,
  readCookie,
  readSubnet,
  udpBytesFor,
  udpMaxBytes,
  writeServerName,
  writeSubnet,
} from "./options.ts";
import { RateLimit } from "./rate-limit.ts";
import { types, u16 } from "./record.ts";
import type { ScopedView, ZoneViews } from "./views.ts";

export interface ResponderOptions {
  /** The server's NSID. */
  readonly name: string;
  readonly cookieMac: CookieMac;
  /** The UDP rate limit per network for clients without a cookie. 0 disables it. */
  readonly answersPerSecond: number;
  /** Verifies a query's TSIG signature, and signs the result of `answer`. */
  readonly respondToSignedQuery: (
    message: string,
    query: Query,
    nowSeconds: number,
    answer: () => string | null,
  ) => string | null;
}

export interface QuerySource {
  readonly address: string;
  readonly isTcp: boolean;
  readonly now: InstantMs;
  /** Wall-clock time, for the age of cookies. */
  readonly nowSeconds: number;
}

/** Each cached response takes about 300 bytes. */
const cachedMax = 50_000;

interface CachedResponse {
  readonly answer: string;
  /** The truncated response for rate-limited clients. */
  readonly truncate: string;
}

export class Responder {
  readonly #options: ResponderOptions;
  readonly #limit: RateLimit;
  /** A null value marks a configured zone that is not loaded yet. */
  #zones: ReadonlyMap<WireName, ZoneViews | null> = new Map();
  /** Keyed by the lower-case question and the DO bit. */
  #bodies = new Map<string, Body>();
  /** Maps whole UDP queries to their responses, both without the message ID. */
  #messages = new Map<string, CachedResponse>();
  /** Counters by outcome. */
  readonly counts = { answered: 0, refused: 0, malformed: 0, limited: 0 };

  constructor(options: ResponderOptions) {
    this.#options = options;
    this.#limit = new RateLimit(options.answersPerSecond);
  }

  setZones(zones: ReadonlyMap<WireName, ZoneViews | null>): void {
    this.#zones = zones;
    this.#bodies = new Map();
    this.#messages = new Map();
  }

  /** Returns the zone that contains `name`, or undefined if this server has none. */
  zoneOf(name: WireName): ZoneViews | null | undefined {
    for (let at = name; ; at = parentOf(at)) {
      const views = this.#zones.get(at);
      if (views !== undefined) return views;
      if (at === rootName) return undefined;
    }
  }

  /** Returns null if the query is to be dropped. */
  answer(message: string, source: QuerySource): string | null {
    const cached = source.isTcp ? undefined : this.#messages.get(message.slice(2));
    if (cached !== undefined) {
      const admission = this.#admit(source, null);
      if (admission === "answer") this.counts.answered++;
      return admission === "drop" ? null : message.slice(0, 2) + cached[admission];
    }
    const parsed = readQuery(message);
    if (parsed.kind === "silence") return null;
    if (parsed.kind === "error") {
      this.counts.malformed++;
      return this.#admit(source, null) === "answer" ? headerOnlyError(message, parsed.code) : null;
    }
    const { query } = parsed;
    const answer = () => this.#answerQuery(message, query, source);
    return query.tsig
      ? this.#options.respondToSignedQuery(message, query, source.nowSeconds, answer)
      : answer();
  }

  #answerQuery(message: string, query: Query, source: QuerySource): string | null {
    const { edns } = query;
    if (edns === null) {
      const admission = this.#admit(source, null);
      if (admission === "drop") return null;
      if (admission === "truncate") return write(query, truncated, 512, "");
      const { body, isCached } = this.#bodyFor(query, source, false);
      const response = write(query, body, source.isTcp ? 65_535 : 512, "");
      if (isCached && !query.tsig && !source.isTcp)
        this.#cacheResponse(message, response, write(query, truncated, 512, ""));
      return response;
    }
    const { cookieMac, name } = this.#options;
    const cookie = readCookie(edns.options, source.address, source.nowSeconds, cookieMac);
    const admission = this.#admit(source, cookie);
    if (admission === "drop") return null;
    const limit = source.isTcp ? 65_535 : udpBytesFor(edns.udpBytes);
    const options = (cookie.kind === "shown" ? cookie.option : "") + writeServerName(edns.options, name);
    const optRecord = (code: number, more = "") =>
      writeEdns(udpMaxBytes, code, edns.dnssecOk, options + more);
    if (0 < edns.version) return write(query, empty(0), limit, optRecord(rcodes.BADVERS));
    const subnet = readSubnet(edns.options);
    if (cookie.kind === "malformed" || subnet === "malformed")
      return write(query, empty(rcodes.FORMERR), limit, optRecord(0));
    if (admission === "truncate") return write(query, truncated, limit, optRecord(0));
    const client = subnet !== null && subnet.bits > 0 ? subnet : null;
    const { body, scopeBits, isCached } = this.#bodyFor(query, source, edns.dnssecOk, client);
    const scope = subnet ? writeSubnet(subnet.value, client ? scopeBits : 0) : "";
    const response = write(query, body, limit, optRecord(0, scope));
    if (isCached && !query.tsig && !source.isTcp && edns.options.length === 0)
      this.#cacheResponse(message, response, write(query, truncated, limit, optRecord(0)));
    return response;
  }

  #cacheResponse(message: string, answer: string, truncate: string): void {
    if (cachedMax <= this.#messages.size) this.#messages.clear();
    this.#messages.set(message.slice(2), { answer: answer.slice(2), truncate: truncate.slice(2) });
  }

  #admit({ isTcp, address, now }: QuerySource, cookie: Cookie | null) {
    if (isTcp || (cookie?.kind === "shown" && cookie.isOurs)) return "answer";
    const admission = this.#limit.admit(address, now);
    if (admission !== "answer") this.counts.limited++;
    return admission;
  }

  #bodyFor(
    { rawQuestion, question }: Query,
    source: QuerySource,
    dnssecOk: boolean,
    client: { readonly address: string; readonly bits: number } | null = null,
  ): { body: Body; scopeBits: number; isCached?: boolean } {
    const key = lowerCase(rawQuestion) + (dnssecOk ? "+" : "-");
    const cached = this.#bodies.get(key);
    if (cached !== undefined) {
      this.counts.answered++;
      return { body: cached, scopeBits: 0, isCached: true };
    }
    const views = question.class === 1 ? this.zoneOf(question.name) : undefined;
    if (!views) {
      this.counts.refused++;
      // SERVFAIL makes the resolver try another server. An unloaded zone must not look empty.
      return { body: empty(views === null ? rcodes.SERVFAIL : rcodes.REFUSED), scopeBits: 0 };
    }
    const { type, name } = question;
    this.counts.answered++;
    // Only authorized secondaries may transfer zones, over TCP (`transfer.ts`).
    if (type === types.AXFR || type === types.IXFR) return { body: empty(rcodes.REFUSED), scopeBits: 0 };
    if (type === types.ANY && !source.isTcp) return { body: truncated, scopeBits: 0 };
    const view: ScopedView = views.common
      ? { zone: views.common, scopeBits: 0 }
      : views.viewFor(client ?? { address: source.address, bits: 128 });
    const answer = answerFrom(view.zone, name, type, dnssecOk);
    const body = bodyOf(answer, name, dnssecOk);
    // NXDOMAIN is not cached, because there are unboundedly many such names.
    if (views.common && answer.code === "found" && type !== types.ANY) {
      if (cachedMax <= this.#bodies.size) this.#bodies.clear();
      this.#bodies.set(key, body);
    }
    return { body, scopeBits: view.scopeBits };
  }
}

function empty(flags: number): Body {
  return { flags, answers: 0, authority: 0, additional: 0, text: "", spareBytes: 0 };
}

const truncated = empty(headerFlags.truncated | headerFlags.authoritative);

/** `edns` is the OPT record, or "". */
function write(query: Query, body: Body, limitBytes: number, edns: string): string {
  const { flags, answers, authority, additional, text } = fitToSize(
    body,
    limitBytes - 12 - query.rawQuestion.length - edns.length,
  );
  const head = headerFlags.response | flags | (query.flags & headerFlags.recursion);
  const additionalCount = additional + (edns === "" ? 0 : 1);
  return (
    String.fromCharCode(
      query.id >>> 8,
      query.id & 0xff,
      head >>> 8,
      head & 0xff,
      0,
      1,
      answers >>> 8,
      answers & 0xff,
      authority >>> 8,
      authority & 0xff,
      additionalCount >>> 8,
      additionalCount & 0xff,
    ) +
    query.rawQuestion +
    text +
    edns
  );
}

function fitToSize(body: Body, maxBytes: number): Body {
  const { text, spareBytes } = body;
  if (text.length <= maxBytes) return body;
  if (maxBytes < text.length - spareBytes) return empty(body.flags | headerFlags.truncated);
  return { ...body, additional: 0, text: text.slice(0, text.length - spareBytes) };
}

/** Responds to a query whose question could not be parsed. */
function headerOnlyError(message: string, code: number): string {
  const flags = ((message.charCodeAt(2) << 8) | message.charCodeAt(3)) & 0x7900;
  return message.slice(0, 2) + u16(headerFlags.response | flags | code) + "\0".repeat(8);
}
