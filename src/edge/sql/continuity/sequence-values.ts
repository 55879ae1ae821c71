/**
 * Carries the values of `lastval` and `currval` to the next session. PostgreSQL cannot set them without changing the sequence.
 *
 * - CONTINUITY-7. The edge records the values before a write commits. They are valid until the session runs a statement that may call
 *   `nextval`. While they are, a query of the next session that only selects one of them receives the recorded value.
 * - Recording costs PostgreSQL a DO block for each write, so it begins when a client of the same role and database has queried a value.
 */

import { internalName } from "../protocol/message-splitter.ts";
import { parseSequenceQuery } from "../text/sequence-query.ts";
import { tokenize } from "../text/tokens.ts";
import { type ClientMessage, clientMessage } from "./client-message.ts";
import { anyDeferredTrigger } from "./deferred-triggers.ts";
import type { SequenceValues, SessionState } from "./session-state.ts";
import { isSequenceQuery, type Statement } from "./statement.ts";
import { closeStatement, encodeMessage, stringAt } from "./wire.ts";

/** Which sequence functions the clients of one role and database have called through this edge. */
export interface SequenceUse {
  /** The sequence function that these clients call, or null if they call neither. `currval` implies that `lastval` is recorded too. */
  calledFunction: "lastval" | "currval" | null;
}

/** `lastval` and `currval` fail if they have no value, which must not abort the client's transaction. A client always receives INFO. */
const raiseValue = (oid: string, call: string): string =>
  `begin raise info 'holdfast sequence % %', ${oid}, pg_catalog.${call}; exception when others then null; end;`;
/** `nextval` locks a sequence until the end of the transaction. */
const usedSequences =
  "select relation from pg_catalog.pg_lock_status() join pg_catalog.pg_sequence on seqrelid operator(pg_catalog.=) relation " +
  "where pid operator(pg_catalog.=) pg_catalog.pg_backend_pid()";
const block = (body: string): string =>
  `do /* holdfast sequence values */ $$ declare one pg_catalog.oid; begin ${body} end $$`;

/** The statements that record the values. */
export const sequenceValueQueries = {
  lastval: block(raiseValue("0", "lastval()")),
  currval: block(
    `${raiseValue("0", "lastval()")} for one in ${usedSequences} loop ${raiseValue("one", "currval(one)")} end loop;`,
  ),
} as const;

/** Adds the value in a notice of `sequenceValueQueries`. Returns false for any other notice. */
export function addSequenceValue(values: Map<string, string>, notice: string): boolean {
  const [, oid, value] = /\0Mholdfast sequence (\d+) (-?\d+)\0/.exec(notice) ?? [];
  if (oid !== undefined && value !== undefined) values.set(oid, value);
  return oid !== undefined;
}

/** Whether the statement certainly calls no `nextval`. For COMMIT, see `hasNoDeferredTrigger`. */
export function preservesSequenceValues(statement: Statement): boolean {
  const { kind } = statement;
  return kind === "begin" || kind === "commit" || kind === "deallocate" || isSequenceQuery(statement);
}

/** A deferred trigger runs at the commit, after the values were recorded. */
const hasNoDeferredTrigger = `not exists (${anyDeferredTrigger})`;

/** The same query with the same columns. Without a recorded value it fails like the original (SESSION-9). */
function withValues(sql: string, { values }: SequenceValues): string {
  const query = parseSequenceQuery(tokenize(sql)?.[0]?.tokens ?? []);
  if (query === null) return sql;
  const { call, sequence, castAndAlias } = query;
  const oid = sequence === null ? "0" : `(${sequence})::pg_catalog.regclass`;
  const cases = [...values].map(
    ([key, value]) =>
      `when ${oid}::pg_catalog.oid operator(pg_catalog.=) '${key}' and ${hasNoDeferredTrigger} then '${value}' `,
  );
  const name = sequence === null ? "lastval" : "currval";
  return `select (select case ${cases.join("")}else ${call} end as ${name})${castAndAlias}`;
}

interface Substitution {
  readonly message: ClientMessage;
  /** Messages of the edge that precede the client's message. */
  readonly before: readonly ClientMessage[];
  /** Sent in place of the client's message. */
  readonly text: string;
}

/**
 * Rewrites each message of a request that `preservesSequenceValues`. A Bind gets a separate statement that the edge prepares, so the client's
 * prepared statement stays as it is.
 */
export function substituteSequenceValues(
  messages: readonly ClientMessage[],
  state: SessionState,
  inherited: SequenceValues,
): readonly Substitution[] {
  const parsed = new Map<string, ClientMessage>();
  return messages.map((message) => {
    const { type, text, statementName: name } = message;
    if (type === "P") parsed.set(name, message);
    const source = type === "B" ? (parsed.get(name) ?? state.prepared(name)) : message;
    const [statement, second] = source?.statements ?? [];
    if (type === "P" || !source || !statement || second || !isSequenceQuery(statement))
      return { message, before: [], text };
    const sql = withValues(statement.sql, inherited);
    if (type === "Q") return { message, before: [], text: encodeMessage("Q", `${sql}\0`) };
    const parse = encodeMessage("P", `${internalName}\0${sql}${afterTwoStrings(source.text)}`);
    return {
      message,
      before: [closeStatement(internalName), parse].map((one) => clientMessage(one)),
      text: encodeMessage("B", `${stringAt(text, 5)}\0${internalName}${afterTwoStrings(text)}`),
    };
  });
}

/** The rest of a Parse or Bind message, from the zero byte that ends its second string. */
function afterTwoStrings(message: string): string {
  return message.slice(message.indexOf("\0", message.indexOf("\0", 5) + 1));
}
