/**
 * Authenticates requests against the users record. The control store shares the record between regions. Each
 * agent caches it on disk, so authentication works during a store outage.
 *
 * - ACCOUNT-1. The record with the highest number wins. An agent restores it to a store that has an older
 *   one, or none.
 * - In a restricted installation, a stored record is valid only with the admin key's signature.
 * - Each request is checked against the current record, so removing an account immediately invalidates its
 *   tokens and sessions.
 * - A logout invalidates all SSO sessions of its user, because each agent's console has a session of its own.
 */

import { randomBytes } from "node:crypto";
import { z } from "zod";
import {
  type ChangeResult,
  changeUsers,
  lastLogoutOf,
  withLogout,
  withoutProposal,
  withProposal,
} from "../../core/auth/directory.ts";
import {
  type Actor,
  type Grant,
  type IdentityProvider,
  noUsers,
  type Proposal,
  roles,
  sessionPrefix,
  type UsersChange,
  type UsersRecord,
} from "../../core/model/access/users.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import { recordKeys } from "../../core/model/record.ts";
import { canonicalJson } from "../../core/traffic/canonical.ts";
import { digest } from "../../host/digest.ts";
import type { Clock } from "../../ports/clock.ts";
import type { AdminSigner, RecordSigner } from "../../ports/secrets.ts";
import type { Store, StoredRecord } from "../../ports/store.ts";
import type { Log } from "../../runtime/log.ts";
import { failureOf, storeTimeoutMs, updateRecord } from "../../runtime/writes.ts";
import type { IdentityTokens } from "./identity-provider.ts";
import { createSessionToken, type Session, verifySessionToken } from "./sessions.ts";

/** A working day. */
const sessionMs = 12 * 3_600_000;
/** Login attempts are unauthenticated, and each one makes two or three requests to the identity provider. */
const loginsMax = 8;
/** Leaves operators time to discuss a proposal and check the status. */
export const proposalMs = 3_600_000;

export type Identified =
  | {
      readonly kind: "known";
      readonly actor: Actor;
      readonly until: number | null;
      readonly sessionAt?: number;
    }
  | { readonly kind: "unknown"; readonly because: string };

export type UsersOutcome =
  | { readonly kind: "changed"; readonly record: UsersRecord; readonly token: string | null }
  | { readonly kind: "refused" | "failed" | "unknown"; readonly because: string };

export interface LoggedIn {
  readonly token: string;
  readonly session: Session;
}

export interface UsersParts {
  readonly store: Store;
  readonly clock: Clock;
  readonly signer: RecordSigner;
  readonly admin: AdminSigner;
  readonly log: Log;
  /** This host's cached copy of the record. */
  readonly disk: { readonly load: () => string | null; readonly save: (text: string) => Promise<void> };
  /**
   * Break-glass sessions in the audit log. `onUsed` reports a session whose entry may not have reached this
   * region yet.
   */
  readonly breakGlass: {
    readonly isRevoked: (id: string) => boolean;
    readonly onUsed: (session: Session) => void;
  };
}

const grant = { role: z.enum(roles), services: z.array(z.string()), regions: z.array(z.string()) };
/** Fields written by later versions are preserved. */
export const usersRecordSchema = z.looseObject({
  schema: z.literal(1),
  number: z.int().min(0),
  accounts: z.array(
    z.looseObject({
      name: z.string(),
      kind: z.enum(["person", "service"]),
      ...grant,
      tokens: z.array(z.looseObject({ id: z.string(), hash: z.string(), until: z.number() })),
    }),
  ),
  provider: z.looseObject({ issuer: z.string(), clientId: z.string(), claim: z.string() }).nullable(),
  sharedToken: z.enum(["admin", "processes"]),
  sessionsSince: z.number(),
  logouts: z.array(z.looseObject({ name: z.string(), at: z.number() })).optional(),
  adminSignature: z.string().optional(),
  proposals: z.array(z.looseObject({ id: z.string(), until: z.number() })),
});

const tokenPrefix = "hfp_";

export class Users {
  readonly #parts: UsersParts;
  #record: UsersRecord;
  /** The record in the control store, which may lack a valid signature. */
  #stored: UsersRecord | null = null;

  /** The logouts that the control store has not accepted yet, by user. This agent already enforces them. */
  readonly #unsavedLogouts = new Map<string, number>();

  #logins = 0;

  constructor(parts: UsersParts) {
    this.#parts = parts;
    this.#record = this.#parseRecord(parts.disk.load() ?? "", "the copy on this host") ?? noUsers;
  }

  get record(): UsersRecord {
    return this.#record;
  }

  /** Handles a changed record of the control store. */
  hear({ key, value }: StoredRecord): void {
    if (key !== recordKeys.people) return;
    const record = this.#parseRecord(value, "the control store's record");
    if (record === null) return;
    this.#stored = record;
    if (record.number <= this.#record.number) return;
    if (this.#isAuthentic(record)) this.#applyRecord(record, value);
    else this.#parts.log("alarm", `ignored an invalid record: ${key} is not signed by a database host`);
  }

  #isAuthentic(record: UsersRecord): boolean {
    try {
      return this.#parts.admin.verify(signedText(record), record.adminSignature);
    } catch {
      // The record has a value without a canonical form, which no agent writes.
      return false;
    }
  }

  #sign(record: UsersRecord): UsersRecord {
    return { ...record, ...this.#parts.admin.sign(signedText(record)) };
  }

  #isStored(): boolean {
    return (
      this.#stored !== null && this.#record.number <= this.#stored.number && this.#isAuthentic(this.#stored)
    );
  }

  /** ACCOUNT-1. Called periodically after the initial read of the store. */
  async reconcile(): Promise<void> {
    for (const [name, at] of this.#unsavedLogouts)
      await this.#saveLogout(name, at, this.#parts.clock.timeout(storeTimeoutMs));
    const { number, provider } = this.#record;
    // Preload the login modules, because an upgrade may replace the agent's files before the next login.
    if (provider !== null)
      await Promise.all([import("./identity-provider.ts"), import("./browser-login.ts")]).catch(
        () => undefined,
      );
    if (number === 0 || this.#isStored() || !this.#isAuthentic(this.#sign(this.#record))) return;
    const outcome = await updateRecord(this.#parts, recordKeys.people, (found) => {
      if (found) this.hear(found);
      return this.#isStored() ? "" : this.#sign(this.#record);
    });
    if (outcome.kind !== "succeeded") return;
    this.#stored = outcome.record;
    this.#parts.log(
      "warning",
      "the control store had an older or unsigned record of users, or none: it was replaced with this region's record",
      {
        number,
      },
    );
  }

  identify(token: string): Identified {
    const now = this.#parts.clock.wall();
    if (token.startsWith(sessionPrefix)) return this.#identifySession(token, now);
    const hash = digest(token);
    for (const account of this.#record.accounts)
      for (const { hash: known, id, until } of account.tokens)
        if (known === hash)
          return until <= now
            ? unknown(`token ${id} of ${account.name} expired at ${timeOf(until)}`)
            : { kind: "known", actor: actorOf(account.name, "token", account), until };
    return unknown(
      token.startsWith(tokenPrefix)
        ? "the token was revoked, its account removed, or this agent has not received it yet"
        : "the bearer token does not match the agent's token",
    );
  }

  #identifySession(token: string, now: number): Identified {
    const session = verifySessionToken(token, this.#parts.signer);
    if (session === null) return unknown("no region of this topology has issued this session");
    const { name, how, id, at, until, ofAccount } = session;
    const what = how === "session" ? `the session of ${name}` : `the access of ${name}`;
    if (until <= now) return unknown(`${what} expired at ${timeOf(until)}`);
    if (at < this.#record.sessionsSince || this.#parts.breakGlass.isRevoked(id))
      return unknown(`${what} was revoked`);
    if (how === "session" && at < this.lastLogoutAt(name)) return unknown(`${name} has logged out`);
    if (how === "break-glass") this.#parts.breakGlass.onUsed(session);
    const account = how === "session" ? this.#accountByName(name) : undefined;
    if (ofAccount && !account) return unknown(`${name} has no account any more`);
    return { kind: "known", actor: actorOf(name, how, account ?? session.grant), until, sessionAt: at };
  }

  /** Returns 0 if the user has never logged out. */
  lastLogoutAt(name: string): number {
    return Math.max(lastLogoutOf(this.#record, name), this.#unsavedLogouts.get(name) ?? 0);
  }

  /**
   * Ends the user's sessions. `sessionAt` is the start of the one that asks, which an agent with a faster clock may have
   * issued. Resolves with why other agents do not know of the logout yet, or with an empty string.
   */
  logout(name: string, sessionAt: number, signal: AbortSignal): Promise<string> {
    const at = Math.max(this.#parts.clock.wall(), sessionAt + 1, this.lastLogoutAt(name) + 1);
    this.#unsavedLogouts.set(name, at);
    return this.#saveLogout(name, at, signal);
  }

  async #saveLogout(name: string, at: number, signal: AbortSignal): Promise<string> {
    if (!this.#isAuthentic(this.#sign(this.#record)))
      return "a witness cannot sign the logout: log out at the agent of a database host";
    const outcome = await this.#updateRecord(
      (record) => ({ kind: "changed", record: withLogout(record, { name, at }), madeToken: false }),
      signal,
    );
    if (outcome.kind !== "changed") return `${outcome.because}. This agent keeps trying`;
    if (this.#unsavedLogouts.get(name) === at) this.#unsavedLogouts.delete(name);
    return "";
  }

  /**
   * Providers preserve the case in which an address was typed. Only ASCII is folded, so the Kelvin sign does
   * not match K.
   */
  #accountByEmail(address: string) {
    const folded = (text: string) => text.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
    return this.#record.accounts.find((one) => folded(one.name) === folded(address) && one.kind === "person");
  }

  #accountByName(name: string) {
    return this.#record.accounts.find((one) => one.name === name && one.kind === "person");
  }

  /**
   * Opens a session if the authenticated user has a role through an account or a group. Rejects with a
   * user-facing message.
   */
  async login(tokens: IdentityTokens): Promise<LoggedIn> {
    const { provider } = this.#record;
    if (provider === null)
      throw new Error(
        'there is no identity provider: an admin names one with "holdfast auth users provider"',
      );
    if (loginsMax <= this.#logins) throw new Error("too many logins are in progress: try again");
    this.#logins++;
    try {
      return await this.#login(provider, tokens);
    } finally {
      this.#logins--;
    }
  }

  async #login(provider: IdentityProvider, tokens: IdentityTokens): Promise<LoggedIn> {
    // Loaded lazily: the module slows startup, and most agents never need it.
    const { claimsOf } = await import("./identity-provider.ts");
    const { name, groups, groupsWarning } = await claimsOf(this.#parts.clock, provider, tokens);
    const account =
      this.#accountByName(name) ?? (provider.claim === "email" ? this.#accountByEmail(name) : undefined);
    const groupRoles = groups.flatMap((group) =>
      Object.hasOwn(provider.groups, group) ? [provider.groups[group] as Grant["role"]] : [],
    );
    // A user in several groups has the last of these roles. No role but `admin` includes `approver`.
    const role = roles.findLast((one) => groupRoles.includes(one));
    if (!account && role === undefined)
      throw new Error(
        `${name} has no account here and is in no group with a role (groups: ${groups.join(", ") || "none"}${groupsWarning && `; ${groupsWarning}`}): an admin adds one with "holdfast auth users add ${shellWord(name)} --role ROLE"`,
      );
    const { services, regions } = account ?? { services: [], regions: [] };
    return this.#openSession({
      how: "session",
      name: account?.name ?? name,
      grant: {
        role: account?.role ?? (role as Grant["role"]),
        services: [...services],
        regions: [...regions],
      },
      ofAccount: account !== undefined,
      why: "",
      forMs: sessionMs,
    });
  }

  /** Needs neither the store nor an identity provider. */
  breakGlass(by: string, why: string, forMs: number): LoggedIn {
    const grant: Grant = { role: "admin", services: [], regions: [] };
    return this.#openSession({ how: "break-glass", name: by, grant, ofAccount: false, why, forMs });
  }

  #openSession({
    forMs,
    ...fields
  }: Omit<Session, "id" | "at" | "until"> & { readonly forMs: number }): LoggedIn {
    const now = this.#parts.clock.wall();
    // A sign-out or logout that is dated in the future must not revoke this session (WALL-4).
    const at = Math.max(now, this.#record.sessionsSince, this.lastLogoutAt(fields.name));
    const session = { ...fields, id: randomBytes(4).toString("hex"), at, until: now + forMs };
    return { session, token: createSessionToken(session, this.#parts.signer) };
  }

  async change(change: UsersChange, by: string, signal: AbortSignal): Promise<UsersOutcome> {
    const token = `${tokenPrefix}${randomBytes(32).toString("base64url")}`;
    const created = { id: randomBytes(4).toString("hex"), hash: digest(token) };
    const at = this.#parts.clock.wall();
    const outcome = await this.#updateRecord(
      (record) => changeUsers(record, change, created, by, at),
      signal,
    );
    if (outcome.kind !== "changed") return outcome;
    return { kind: "changed", record: outcome.record, token: outcome.madeToken ? token : null };
  }

  async propose(
    proposal: Omit<Proposal, "id" | "at" | "until">,
    signal: AbortSignal,
  ): Promise<Proposal | string> {
    const at = this.#parts.clock.wall();
    // A repeated request, perhaps through another agent, needs only one confirmation.
    const isSame = ({ by, request, until }: Proposal) =>
      by === proposal.by &&
      request.path === proposal.request.path &&
      request.body === proposal.request.body &&
      at < until;
    const known = this.#record.proposals.find(isSame);
    if (known) return known;
    const created: Proposal = { ...proposal, id: randomBytes(3).toString("hex"), at, until: at + proposalMs };
    const outcome = await this.#updateRecord((record) => withProposal(record, created, at), signal);
    return outcome.kind === "changed" ? created : outcome.because;
  }

  /**
   * Removes and returns a proposal, so that it runs only once. `checkProposal` returns a reason to refuse, or
   * "". It is given the stored proposal, because this agent's cache may not have it yet.
   */
  async takeProposal(
    id: string,
    checkProposal: (proposal: Proposal) => string,
    signal: AbortSignal,
  ): Promise<Proposal | Exclude<UsersOutcome, { kind: "changed" }>> {
    const at = this.#parts.clock.wall();
    let taken: Proposal | undefined;
    const outcome = await this.#updateRecord((record) => {
      taken = record.proposals.find((one) => one.id === id && at < one.until);
      const because = taken ? checkProposal(taken) : `no action with the id ${id} waits for a second user`;
      return because === ""
        ? { kind: "changed", record: withoutProposal(record, id, at), madeToken: false }
        : { kind: "refused", because };
    }, signal);
    return outcome.kind === "changed" ? (taken as Proposal) : outcome;
  }

  async #updateRecord(
    next: (record: UsersRecord) => ChangeResult,
    signal: AbortSignal,
  ): Promise<ChangeResult | { readonly kind: "failed" | "unknown"; readonly because: string }> {
    let changed: ChangeResult | undefined;
    const change = (found: StoredRecord | null) => {
      if (found) this.hear(found);
      changed = next(this.#record);
      return changed.kind === "refused" ? "" : this.#sign(changed.record);
    };
    const outcome = await updateRecord(this.#parts, recordKeys.people, change, signal);
    if (outcome.kind === "succeeded")
      this.hear({
        key: recordKeys.people,
        value: JSON.stringify(outcome.record),
        revision: outcome.revision,
      });
    if (outcome.kind === "failed" || outcome.kind === "unknown")
      return { kind: outcome.kind, because: failureOf(outcome) };
    return changed as ChangeResult;
  }

  #applyRecord(record: UsersRecord, text: string): void {
    this.#record = record;
    this.#parts.disk.save(text).catch((error: Error) =>
      this.#parts.log("warning", "the record of users is not on this host's disk, and is lost at a restart", {
        because: error.message,
      }),
    );
  }

  #parseRecord(text: string, what: string): UsersRecord | null {
    if (text === "") return null;
    try {
      return usersRecordSchema.parse(JSON.parse(text)) as unknown as UsersRecord;
    } catch (error) {
      this.#parts.log("alarm", `${what} of users cannot be read, and is ignored`, {
        because: (error as Error).message.slice(0, 300),
      });
      return null;
    }
  }
}

function signedText({ adminSignature: _signature, ...record }: UsersRecord): string {
  return `holdfast users ${canonicalJson(record)}`;
}

function actorOf(name: string, how: Actor["how"], { role, services, regions }: Grant): Actor {
  return { name, how, grant: { role, services, regions } };
}

function unknown(because: string): Identified {
  return { kind: "unknown", because };
}

function timeOf(at: number): string {
  return new Date(at).toISOString();
}
