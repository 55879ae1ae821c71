/** Groups the statements that SQL clients send into kinds of transactions, and predicts what a failover does to each kind. */
import { isLockFree } from "../../edge/sql/continuity/replay-rules.ts";
import { classify, type Statement } from "../../edge/sql/continuity/statement.ts";

/** For a transaction that is in flight when the primary fails (docs/guide/sql-connections.md#session-continuity). */
export type Outlook =
  "continues" | "generated-values" | "not-replayed" | "locks" | "function" | "closes" | "listens";

export interface TransactionKind {
  /** Its statements without their values, shortened. */
  readonly text: string;
  readonly outlook: Outlook;
  readonly writes: boolean;
  readonly count: number;
}

interface SentQuery {
  readonly text: string;
  readonly statements: readonly Statement[];
}

const kindsMax = 500;
const statementsMax = 2000;
const preparedMax = 5000;
const textMaxChars = 160;
/** The edge does not read longer statements either. */
const messageMaxBytes = 256 * 1024;
/** Requests for SSL and GSS encryption and for cancellation have this major version. The startup message follows them. */
const specialRequest = 1234;

const generated =
  /^(?:now|current_timestamp|localtimestamp|(?:clock|statement|transaction)_timestamp|nextval|currval|lastval|random|gen_random_uuid|uuid_generate_v\d|uuidv\d)$/;

/** The kinds of transactions of all sessions in one region. */
export class SqlTransactions {
  readonly #kinds = new Map<string, TransactionKind>();

  get kinds(): readonly TransactionKind[] {
    return [...this.#kinds.values()];
  }

  /** Returns the reader of the bytes that one client sends. */
  session(): (chunk: Buffer) => void {
    const prepared = new Map<string, SentQuery>();
    let open: SentQuery[] = [];
    let isInBlock = false;
    const run = (sent: SentQuery) => {
      if (open.length < statementsMax) open.push(sent);
      for (const { kind } of sent.statements)
        if (kind === "begin" || kind === "commit" || kind === "rollback") isInBlock = kind === "begin";
    };
    return messageReader((type, body) => {
      if (!"QPBS".includes(type)) return;
      const [first = "", second = ""] = body.toString("latin1").split("\0", 2);
      if (type === "Q") run(sentOf(first));
      if (type === "P" && prepared.size < preparedMax) prepared.set(first, sentOf(second));
      const bound = type === "B" ? prepared.get(second) : undefined;
      if (bound) run(bound);
      if (isInBlock || (type !== "Q" && type !== "S")) return;
      this.#count(open);
      open = [];
    });
  }

  #count(sent: readonly SentQuery[]): void {
    const statements = sent.flatMap((one) => one.statements);
    if (!statements.some(({ kind }) => ["read", "call", "write", "utility", "opaque"].includes(kind))) return;
    const text = [...new Set(sent.map((one) => one.text))].join("; ").slice(0, textMaxChars);
    const kind = { text, outlook: outlookOf(sent), writes: statements.some(isWrite) };
    const key = JSON.stringify(kind);
    const count = this.#kinds.get(key)?.count ?? 0;
    if (0 < count || this.#kinds.size < kindsMax) this.#kinds.set(key, { ...kind, count: count + 1 });
  }
}

function isWrite({ kind }: Statement): boolean {
  return kind === "write" || kind === "utility";
}

function sentOf(sql: string): SentQuery {
  const text = sql
    .slice(0, 2000)
    .replace(/'[^']*(?:'|$)|(?<![\w$])\d+(?:\.\d+)?/g, "?")
    .replace(/\s+/g, " ")
    .replace(/[; ]+$/, "")
    .trim();
  return { text: 60 < text.length ? `${text.slice(0, 57)}...` : text, statements: classify(sql) };
}

function outlookOf(sent: readonly SentQuery[]): Outlook {
  const statements = sent.flatMap((one) => one.statements);
  const has = (wanted: Statement["kind"]) => statements.some(({ kind }) => kind === wanted);
  if (sent.some(({ text }) => /^listen\b/i.test(text))) return "listens";
  if (has("opaque")) return "closes";
  if (!has("begin")) {
    if (has("utility") || (has("write") && 1 < sent.length)) return "closes";
    return has("call") && !has("write") ? "function" : "continues";
  }
  if (statements.some(isWrite) && 1 < (sent.at(-1)?.statements.length ?? 0)) return "closes";
  if (
    statements.some(
      ({ identifiers }) =>
        identifiers[0] === "copy" || identifiers.some((word) => word.includes("advisory_xact")),
    )
  )
    return "not-replayed";
  if (statements.some((one) => one.kind !== "commit" && one.kind !== "rollback" && !isLockFree(one)))
    return "locks";
  const showsGenerated = ({ kind, identifiers }: Statement) =>
    kind === "write" ? identifiers.includes("returning") : identifiers.some((word) => generated.test(word));
  return statements.some(showsGenerated) ? "generated-values" : "continues";
}

/** Splits a client's bytes into messages. A long message is cut off at `messageMaxBytes`. */
function messageReader(onMessage: (type: string, body: Buffer) => void): (chunk: Buffer) => void {
  let rest: Buffer = Buffer.alloc(0);
  let skip = 0;
  let hasStarted = false;
  return (chunk) => {
    rest = Buffer.concat([rest, chunk]);
    for (;;) {
      const skipped = Math.min(skip, rest.length);
      skip -= skipped;
      rest = rest.subarray(skipped);
      // Messages up to the startup message have no type.
      const lengthAt = hasStarted ? 1 : 0;
      if (rest.length < (hasStarted ? 5 : 8)) return;
      const end = lengthAt + Math.max(4, rest.readUInt32BE(lengthAt));
      if (rest.length < Math.min(end, messageMaxBytes)) return;
      if (hasStarted)
        onMessage(rest.toString("latin1", 0, 1), rest.subarray(5, Math.min(end, messageMaxBytes)));
      else hasStarted = rest.readUInt16BE(4) !== specialRequest;
      skip = end;
    }
  };
}
