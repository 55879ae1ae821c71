/**
 * Applies a change to the users record, and returns the next record or a refusal.
 *
 * - DIRECTORY-1. Every token expires within a year. The record stores only its hash.
 * - DIRECTORY-2. The record's size is bounded, because every region caches it and the control store limits
 *   values.
 */
import type {
  Account,
  AccountToken,
  Logout,
  Proposal,
  UsersChange,
  UsersRecord,
  UsersView,
} from "../model/access/users.ts";
import type { WallMs } from "../model/time.ts";

/** DIRECTORY-2 */
const accountsMax = 1000;
const tokensMax = 10;
const proposalsMax = 20;
/** One per user. A logout is forgotten only after this many other users have logged out. */
const logoutsMax = 1000;

/** DIRECTORY-1 */
export const tokenForMaxMs = 366 * 86_400_000;

/** A newly generated token. The record stores its `hash`. */
export interface NewToken {
  readonly id: string;
  readonly hash: string;
}

export type ChangeResult =
  | { readonly kind: "changed"; readonly record: UsersRecord; readonly madeToken: boolean }
  | { readonly kind: "refused"; readonly because: string };

/** `token` is used only if the change creates a token. */
export function changeUsers(
  record: UsersRecord,
  change: UsersChange,
  token: NewToken,
  by: string,
  at: WallMs,
): ChangeResult {
  const next = (changed: Partial<UsersRecord>, madeToken = false): ChangeResult => ({
    kind: "changed",
    record: { ...withoutExpiredProposals(record, at), ...changed, number: record.number + 1 },
    madeToken,
  });
  const refuse = (because: string): ChangeResult => ({ kind: "refused", because });
  const { accounts } = record;
  if (locksOut(record, change, by))
    return refuse(
      `${by} is the only admin, and no account could add users afterwards: add another one first ("holdfast auth users add NAME --role admin")`,
    );
  const tokenFor = (forMs: number): AccountToken => ({ ...token, until: at + forMs, by, at });
  switch (change.act) {
    case "add": {
      const { act: _, tokenForMs, ...account } = change;
      const existing = accounts.find(({ name }) => name === account.name);
      if (!existing && accountsMax <= accounts.length)
        return refuse(
          `there are ${accountsMax} accounts already: grant access through groups of the identity provider instead`,
        );
      const tokens = keptTokens(existing, at);
      if (tokenForMs > 0 && tokensMax <= tokens.length) return refuse(tooManyTokensMessage(account.name));
      const all = tokenForMs > 0 ? [...tokens, tokenFor(tokenForMs)] : tokens;
      const added: Account = { ...account, by, at, tokens: all };
      const others = accounts.filter(({ name }) => name !== account.name);
      return next({ accounts: [...others, added] }, tokenForMs > 0);
    }
    case "new-token": {
      const existing = accounts.find(({ name }) => name === change.name);
      if (!existing) return refuse(unknownAccountMessage(change.name, record));
      const tokens = keptTokens(existing, at);
      if (tokensMax <= tokens.length) return refuse(tooManyTokensMessage(existing.name));
      const changed = { ...existing, tokens: [...tokens, tokenFor(change.forMs)] };
      return next({ accounts: accounts.map((one) => (one === existing ? changed : one)) }, true);
    }
    case "remove":
      if (!accounts.some(({ name }) => name === change.name))
        return refuse(unknownAccountMessage(change.name, record));
      return next({
        accounts: accounts.filter(({ name }) => name !== change.name),
        proposals: withoutExpiredProposals(record, at).proposals.filter(({ by }) => by !== change.name),
      });
    case "revoke-token": {
      const isTarget = ({ id }: AccountToken) => id === change.id;
      if (!accounts.some(({ tokens }) => tokens.some(isTarget)))
        return refuse(`no token ${change.id}; "holdfast auth users list" shows them`);
      return next({
        accounts: accounts.map((one) => ({ ...one, tokens: one.tokens.filter((each) => !isTarget(each)) })),
      });
    }
    case "provider": {
      const { act: _, ...provider } = change;
      return next({ provider });
    }
    case "no-provider":
      return next({ provider: null });
    case "shared-token":
      return next({ sharedToken: change.for });
    case "sign-out":
      // It only rises, so that a clock that is behind revives no session.
      return next({ sessionsSince: Math.max(at, record.sessionsSince + 1) });
    default:
      return change satisfies never;
  }
}

/**
 * Whether the last admin would remove their own access. Another actor may remove it, for example through
 * break-glass access after a token was stolen.
 */
function locksOut(
  { accounts, provider, sharedToken }: UsersRecord,
  change: UsersChange,
  by: string,
): boolean {
  const dropsAdminRole = change.act === "remove" || (change.act === "add" && change.role !== "admin");
  if (!dropsAdminRole || change.name !== by || sharedToken === "admin") return false;
  const admins = accounts.filter(({ role }) => role === "admin").map(({ name }) => name);
  return admins.join() === by && !Object.values(provider?.groups ?? {}).includes("admin");
}

export function withProposal(record: UsersRecord, proposal: Proposal, at: WallMs): ChangeResult {
  const { proposals } = withoutExpiredProposals(record, at);
  if (proposalsMax <= proposals.length)
    return { kind: "refused", because: `${proposalsMax} actions are already waiting for a second user` };
  return {
    kind: "changed",
    record: { ...record, number: record.number + 1, proposals: [...proposals, proposal] },
    madeToken: false,
  };
}

export function withoutProposal(record: UsersRecord, id: string, at: WallMs): UsersRecord {
  const proposals = withoutExpiredProposals(record, at).proposals.filter((one) => one.id !== id);
  return { ...record, number: record.number + 1, proposals };
}

export function withLogout(record: UsersRecord, logout: Logout): UsersRecord {
  const others = (record.logouts ?? []).filter(({ name }) => name !== logout.name);
  const at = Math.max(logout.at, lastLogoutOf(record, logout.name));
  return { ...record, number: record.number + 1, logouts: [...others, { ...logout, at }].slice(-logoutsMax) };
}

/** Returns 0 if the user has never logged out. */
export function lastLogoutOf({ logouts = [] }: UsersRecord, name: string): WallMs {
  return logouts.find((logout) => logout.name === name)?.at ?? 0;
}

export function viewUsers(record: UsersRecord, at: WallMs): UsersView {
  const {
    schema: _,
    adminSignature: _signature,
    logouts: _logouts,
    ...rest
  } = withoutExpiredProposals(record, at);
  return {
    ...rest,
    accounts: rest.accounts.map((account) => ({
      ...account,
      tokens: account.tokens.map(({ id, until, by, at }) => ({ id, until, by, at })),
    })),
    proposals: rest.proposals.map(({ id, act, on, by, why, at, until }) => ({
      id,
      act,
      on,
      by,
      why,
      at,
      until,
    })),
  };
}

function withoutExpiredProposals(record: UsersRecord, at: WallMs): UsersRecord {
  return { ...record, proposals: record.proposals.filter(({ until }) => at < until) };
}

/** The clock may be ahead, so an expired token is removed only when a new one needs its slot. */
function keptTokens(account: Account | undefined, at: WallMs): readonly AccountToken[] {
  const { tokens = [] } = account ?? {};
  const [oldest] = tokens.toSorted((a, b) => a.until - b.until);
  return tokens.filter((token) => tokens.length < tokensMax || token !== oldest || at < token.until);
}

function tooManyTokensMessage(name: string): string {
  return `${name} has ${tokensMax} tokens: revoke one first ("holdfast auth users revoke")`;
}

function unknownAccountMessage(name: string, { accounts }: UsersRecord): string {
  const known = accounts.map((one) => one.name).slice(0, 10);
  return `no account ${name}; ${known.length === 0 ? "there are none yet" : `known: ${known.join(", ")}`}`;
}
