/**
 * Copies one table from a restored server to the primary, in one transaction: its rows, and with them columns, defaults, constraints,
 * indexes, sequences and partitions. Under a name of its own it has no foreign keys and no partitions, and uses no sequence of the real one.
 */
import { Client, DatabaseError } from "pg";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { ReplicationConnection } from "../replication/replication.ts";
import { quoteIdentifier, quoteText } from "../server/quote.ts";
import { ownDefaults } from "../server/session.ts";

export interface TableCopy {
  /** Folder of the restored server's socket. */
  readonly socketDir: string;
  readonly port: number;
  /** `orders` or `shop.orders`. */
  readonly table: string;
  /** Its name in the same schema of the primary; null: its own, or with `_restored` where that is taken. */
  readonly as: string | null;
  /** `postgres://…`: the primary, and as whom. */
  readonly into: string;
}

interface Described {
  readonly schema: string;
  readonly name: string;
  readonly columns: readonly {
    readonly name: string;
    /** With its collation, if that is not the type's. */
    readonly type: string;
    readonly notNull: boolean;
    readonly identity: "" | "a" | "d";
    readonly generated: string;
    readonly expression: string | null;
  }[];
  readonly constraints:
    | readonly { readonly name: string; readonly kind: string; readonly text: string }[]
    | null;
  readonly indexes: readonly string[] | null;
  readonly sequences:
    | readonly {
        readonly name: string;
        readonly column: string;
        readonly isIdentity: boolean;
        readonly type: string;
        readonly options: string;
      }[]
    | null;
  readonly isUnlogged: boolean;
  /** What follows PARTITION BY; null: it is not partitioned. */
  readonly key: string | null;
  /** Statements that create its partitions, and theirs. */
  readonly partitions: readonly string[] | null;
  /** Statement that makes it a partition of its parent; null: it was none. */
  readonly attach: string | null;
  /** Statements that add the foreign keys of other tables to it; null: there are none. */
  readonly referring: string | null;
}

const describe = `
  select n.nspname as schema, c.relname as name, c.relpersistence = 'u' as "isUnlogged",
    (select json_agg(json_build_object('name', attname, 'notNull', attnotnull, 'type', concat(format_type(atttypid, atttypmod),
       (select ' collate ' || attcollation::regcollation from pg_type t where t.oid = atttypid and typcollation <> attcollation)),
       'identity', attidentity, 'generated', attgenerated, 'expression', pg_get_expr(adbin, adrelid)) order by attnum)
       from pg_attribute left join pg_attrdef on adrelid = attrelid and adnum = attnum
       where attrelid = c.oid and attnum > 0 and not attisdropped) as columns,
    (select json_agg(json_build_object('name', conname, 'kind', contype, 'text', pg_get_constraintdef(oid))
       order by contype = 'f', conname) from pg_constraint where conrelid = c.oid and contype in ('p', 'u', 'c', 'x', 'f')) as constraints,
    (select json_agg(pg_get_indexdef(indexrelid)) from pg_index where indrelid = c.oid
       and not exists (select from pg_constraint where conindid = indexrelid and contype in ('p', 'u', 'x'))) as indexes,
    (select json_agg(json_build_object('name', format('%I.%I', sn.nspname, s.relname), 'column', attname, 'isIdentity', deptype = 'i',
       'type', seqtypid::regtype, 'options', format('increment %s minvalue %s maxvalue %s start %s cache %s %s',
         seqincrement, seqmin, seqmax, seqstart, seqcache, case when seqcycle then 'cycle' end)))
       from pg_depend join pg_class s on s.oid = objid and s.relkind = 'S' join pg_namespace sn on sn.oid = s.relnamespace
       join pg_sequence on seqrelid = s.oid join pg_attribute on attrelid = refobjid and attnum = refobjsubid
       where refobjid = c.oid and deptype in ('a', 'i')) as sequences,
    pg_get_partkeydef(c.oid) as key,
    (select json_agg(format('create table %s partition of %s %s%s', (pg_identify_object(p.tableoid, p.oid, 0)).identity,
       (pg_identify_object(p.tableoid, parentrelid, 0)).identity, pg_get_expr(p.relpartbound, p.oid),
       ' partition by ' || pg_get_partkeydef(p.oid)) order by level)
       from pg_partition_tree(c.oid) join pg_class p on p.oid = relid where level > 0) as partitions,
    (select format('alter table %s attach partition %I.%I %s', (pg_identify_object(c.tableoid, inhparent, 0)).identity,
       n.nspname, c.relname, pg_get_expr(c.relpartbound, c.oid))
       from pg_inherits where inhrelid = c.oid and c.relispartition) as attach,
    (select string_agg(format('alter table %s add constraint %I %s', (pg_identify_object(c.tableoid, conrelid, 0)).identity,
       conname, pg_get_constraintdef(oid)), '; ' order by conname)
       from pg_constraint where confrelid = c.oid and conrelid <> c.oid and conparentid = 0) as referring
  from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = to_regclass($1) and c.relkind in ('r', 'p')`;

export async function copyTable(
  { socketDir, port, table, as, into }: TableCopy,
  signal: AbortSignal,
): Promise<{ readonly table: string; readonly rows: number; readonly remark: string }> {
  const database = decodeURIComponent(new URL(into).pathname.slice(1));
  const source = new Client({ ...ownDefaults, host: socketDir, port, user: "holdfast", database });
  const target = new Client({ ...ownDefaults, connectionString: into, application_name: "holdfast-restore" });
  for (const one of [source, target]) one.on("error", () => undefined);
  const stop = () => void target.end().catch(() => undefined);
  signal.addEventListener("abort", stop);
  try {
    await Promise.all([source.connect(), target.connect()]);
    const find = async (text: string) => (await source.query<Described>(describe, [text])).rows[0];
    // A shell takes away the quotes that a name with capitals needs.
    const found =
      (await find(table)) ??
      (await find(table.includes('"') ? table : table.split(".").map(quoteIdentifier).join(".")));
    if (found === undefined)
      throw new HoldfastError(
        "HOLDFAST_RESTORE_IMPOSSIBLE",
        `the restored data has no table ${table} in ${database}`,
      );
    await target.query("begin");
    const isFree = async (name: string) =>
      (await target.query("select from pg_class where oid = to_regclass($1)", [pathOf(found.schema, name)]))
        .rowCount === 0;
    const name = as ?? ((await isFree(found.name)) ? found.name : `${found.name}_restored`);
    if (!(await isFree(name)))
      throw new HoldfastError(
        "HOLDFAST_RESTORE_IMPOSSIBLE",
        `there is a table ${name} already: choose another name with --as`,
      );
    const isOwnName = name === found.name;
    for (const text of beforeRows(found, name, isOwnName)) await target.query(text);
    const columns = found.columns
      .filter(({ generated }) => generated === "")
      .map((one) => quoteIdentifier(one.name));
    const rows = await pour(
      {
        socketDir,
        port,
        database,
        text: `copy (select ${columns.join(", ")} from ${pathOf(found.schema, found.name)}) to stdout`,
      },
      { client: target, text: `copy ${pathOf(found.schema, name)} (${columns.join(", ")}) from stdin` },
      signal,
    );
    for (const text of afterRows(found, name, isOwnName)) await target.query(text);
    if (isOwnName)
      for (const { name: sequence, column } of found.sequences ?? []) {
        const [last] = (
          await source.query<{ value: string; called: boolean }>(
            `select last_value::text as value, is_called as called from ${sequence}`,
          )
        ).rows;
        await target.query("select setval(pg_get_serial_sequence($1, $2), $3::bigint, $4)", [
          pathOf(found.schema, name),
          column,
          last?.value,
          last?.called,
        ]);
      }
    await target.query("commit");
    return { table: pathOf(found.schema, name), rows, remark: remarkOn(found, isOwnName) };
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    const advice = isMissing(error)
      ? "; create that on the primary first, or copy it back if it is a table"
      : "";
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${table} was not copied: ${error.message}${advice}`,
      error,
    );
  } finally {
    signal.removeEventListener("abort", stop);
    await Promise.allSettled([source.end(), target.end()]);
  }
}

/** A schema, a type, a function or another table. */
const isMissing = ({ code = "" }: DatabaseError) => ["3F000", "42704", "42883", "42P01"].includes(code);

const pathOf = (schema: string, name: string) => `${quoteIdentifier(schema)}.${quoteIdentifier(name)}`;

/** How it differs from what it was; empty: as every restored table does. */
function remarkOn({ key, attach, referring, isUnlogged }: Described, isOwnName: boolean): string {
  return [
    isUnlogged && "It is unlogged, so no archive has its rows",
    !isOwnName && key && "It is one table, without partitions",
    isOwnName && attach && `It was a partition, and its parent shows its rows after: ${attach}`,
    isOwnName && referring && `Other tables refer to it again after: ${referring}`,
  ]
    .filter(Boolean)
    .join("\n");
}

function beforeRows(found: Described, name: string, isOwnName: boolean): readonly string[] {
  const own = isOwnName ? (found.sequences ?? []).filter(({ isIdentity }) => !isIdentity) : [];
  const isPartitioned = isOwnName && found.key !== null;
  const columns = found.columns.map((one) => {
    const isComputed = one.generated !== "";
    const value = isComputed
      ? ` generated always as (${one.expression}) ${one.generated === "v" ? "virtual" : "stored"}`
      : one.identity !== ""
        ? ` generated ${one.identity === "a" ? "always" : "by default"} as identity${identityOptions(found, one.name)}`
        : one.expression !== null && (isOwnName || !/nextval\(/.test(one.expression))
          ? ` default ${one.expression}`
          : "";
    return `${quoteIdentifier(one.name)} ${one.type}${value}${one.notNull ? " not null" : ""}`;
  });
  return [
    ...own.map(
      (sequence) => `create sequence if not exists ${sequence.name} as ${sequence.type} ${sequence.options}`,
    ),
    `create ${found.isUnlogged ? "unlogged " : ""}table ${pathOf(found.schema, name)} (${columns.join(", ")})${isPartitioned ? ` partition by ${found.key}` : ""}`,
    ...(isPartitioned ? (found.partitions ?? []) : []),
    ...own.map(
      (sequence) =>
        `alter sequence ${sequence.name} owned by ${pathOf(found.schema, name)}.${quoteIdentifier(sequence.column)}`,
    ),
  ];
}

/** Empty for a partition, which takes its numbers from the sequence of its parent. */
function identityOptions({ sequences }: Described, name: string): string {
  const sequence = sequences?.find(({ column, isIdentity }) => isIdentity && column === name);
  return sequence === undefined ? "" : ` (${sequence.options})`;
}

function afterRows(found: Described, name: string, isOwnName: boolean): readonly string[] {
  const path = pathOf(found.schema, name);
  const constraints = (found.constraints ?? []).filter(({ kind }) => isOwnName || kind !== "f");
  return [
    ...constraints.map(
      (one) =>
        `alter table ${path} add ${isOwnName ? `constraint ${quoteIdentifier(one.name)} ` : ""}${one.text}`,
    ),
    ...(found.indexes ?? []).map((text) =>
      // PostgreSQL chooses another name for the index of a copy.
      isOwnName
        ? text.replace(" ON ONLY ", " ON ")
        : text.replace(/^(CREATE (?:UNIQUE )?INDEX) .*? ON (?:ONLY )?.*? USING /, `$1 ON ${path} USING `),
    ),
    `comment on table ${path} is ${quoteText("copied from the archive by Holdfast")}`,
  ];
}

interface Outlet {
  readonly socketDir: string;
  readonly port: number;
  readonly database: string;
  readonly text: string;
}

/** Resolves with the number of rows. */
async function pour(
  { socketDir, port, database, text }: Outlet,
  to: { readonly client: Client; readonly text: string },
  signal: AbortSignal,
): Promise<number> {
  const address = { host: socketDir, port };
  const target = { address, user: "holdfast", password: "", database, timeoutMs: 10_000 };
  const connection = await ReplicationConnection.open(target, "database", signal);
  try {
    return await new Promise<number>((resolve, reject) => {
      const taken = new CopyIn(to.text, resolve, reject, (wire) =>
        connection.copy(text, {
          onRow: () => undefined,
          async onCopy(bytes) {
            wire.sendCopyFromChunk(bytes);
            if (wire.stream.writableNeedDrain)
              await new Promise<void>((drained) => wire.stream.once("drain", () => drained()));
          },
        }),
      );
      to.client.query(taken);
    });
  } finally {
    connection.close();
  }
}

interface Wire {
  query(text: string): void;
  sendCopyFromChunk(bytes: Buffer): void;
  endCopyFrom(): void;
  sendCopyFail(because: string): void;
  readonly stream: { readonly writableNeedDrain: boolean; once(event: "drain", heard: () => void): void };
}

/** The interface that `pg` expects of a query, for a statement that takes rows. */
class CopyIn {
  readonly #text: string;
  readonly #resolve: (rows: number) => void;
  readonly #reject: (error: unknown) => void;
  readonly #pour: (wire: Wire) => Promise<void>;
  #failure: unknown = null;
  #rows = 0;

  constructor(
    text: string,
    resolve: (rows: number) => void,
    reject: (error: unknown) => void,
    pour: (wire: Wire) => Promise<void>,
  ) {
    this.#text = text;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#pour = pour;
  }

  submit(connection: unknown): void {
    (connection as Wire).query(this.#text);
  }

  handleCopyInResponse(connection: unknown): void {
    const wire = connection as Wire;
    this.#pour(wire).then(
      () => wire.endCopyFrom(),
      (error: unknown) => {
        this.#failure = error;
        wire.sendCopyFail("the source has failed");
      },
    );
  }

  handleCommandComplete(message: { readonly text?: string }): void {
    this.#rows = Number(/^COPY (\d+)/.exec(message.text ?? "")?.[1] ?? 0);
  }

  handleError(error: unknown): void {
    this.#failure ??= error;
    this.#reject(this.#failure);
  }

  handleReadyForQuery(): void {
    if (this.#failure === null) this.#resolve(this.#rows);
  }

  handleRowDescription(): void {}
  handleDataRow(): void {}
  handleEmptyQuery(): void {}
  handlePortalSuspended(): void {}
}
