/** The definition of a replicated table, and what a region does when its own differs from that of another region. */

export interface Definition {
  /** Qualified and quoted. */
  readonly table: string;
  readonly owner: string;
  /** In the order in which they are created. */
  readonly parts: readonly Part[];
}

/** A column, index, policy, type and so on. */
export interface Part {
  readonly kind: string;
  /** With its kind: `index public.carts_owner`. The same in all regions. */
  readonly name: string;
  /** The role that runs `make`. Defaults to the superuser. */
  readonly role?: string;
  /** Idempotent SQL that creates the part. Omitted if Holdfast cannot create it. */
  readonly make?: string;
}

/** One statement of a schema change. */
export interface Step {
  /** Defaults to the superuser, for statements that run no user code. */
  readonly role?: string | undefined;
  readonly sql: string;
  /**
   * Rows that this region wrote meanwhile may violate it. The change then proceeds without it, and it is
   * added later.
   */
  readonly isConstraint?: boolean;
  /** It changes a type or function, which other tables may use too. */
  readonly isDependency?: boolean;
  /** A user wrote it, so its names may be unqualified. */
  readonly isVerbatim?: boolean;
}

const constraints = ["not null on", "constraint"];
const rowSecurity = ["policy", "row security", "forced row security"];
const dependencies = ["schema", "extension", "collation", "type", "function"];
/** These kinds are not specific to the table, and may differ between regions. */
const regionalKinds = ["schema", "schema usage", "extension", "dependency on"];

export const stepsOf = (parts: readonly Part[]): readonly Step[] =>
  parts.flatMap(({ role, make }) => (make === undefined ? [] : [{ role, sql: make }]));

export interface Difference {
  readonly part: string;
  readonly found: "only here" | "only there" | "different";
  /** Whether the part controls who may read or write rows. */
  readonly isAccess: boolean;
}

export function differences(local: Definition, remote: Definition): readonly Difference[] {
  const [localParts, remoteParts] = [local, remote].map(
    ({ parts }) =>
      new Map(parts.filter(({ kind }) => !regionalKinds.includes(kind)).map((part) => [part.name, part])),
  ) as [Map<string, Part>, Map<string, Part>];
  const partDifferences = [...new Map([...localParts, ...remoteParts]).values()].flatMap(
    ({ name, kind }): Difference[] => {
      const [a, b] = [localParts.get(name), remoteParts.get(name)];
      if (a && b && a.make === b.make) return [];
      const isAccess = kind === "privileges" || rowSecurity.includes(kind);
      return [{ part: name, found: a && b ? "different" : a ? "only here" : "only there", isAccess }];
    },
  );
  return local.owner === remote.owner
    ? partDifferences
    : [{ part: "owner", found: "different", isAccess: true }, ...partDifferences];
}

/**
 * Returns the parts to copy from the other region although both have applied the same changes. They only add
 * restrictions.
 *
 * - Row security, which 0.3.0 omitted when it created a table.
 * - Constraints, if one had to be left out of a change (`Step.isConstraint`).
 */
export function repairs(
  local: Definition,
  remote: Definition,
  hasDeferredConstraints: boolean,
): readonly Part[] {
  if (local.owner !== remote.owner) return [];
  const missing = remote.parts.filter(({ name }) => !local.parts.some((part) => part.name === name));
  const kinds = missing.some(({ kind }) => kind === "row security")
    ? rowSecurity
    : hasDeferredConstraints
      ? constraints
      : [];
  if (!missing.some(({ kind }) => kinds.includes(kind))) return [];
  return missing.filter(({ kind }) => kinds.includes(kind) || dependencies.includes(kind));
}
