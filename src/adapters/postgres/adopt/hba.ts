/**
 * Converts the rules of a `pg_hba.conf` for a server behind a gate.
 *
 * Clients connect through the gate, which runs on the member's own host, so PostgreSQL sees the address of that host. A rule
 * for any address becomes one for `samehost`, and an address no longer proves who a client is. Nor does PostgreSQL see the clients' TLS.
 */

/** A row of `pg_hba_file_rules`. */
export interface HbaRule {
  readonly line: number;
  readonly type: string;
  readonly databases: readonly string[];
  readonly users: readonly string[];
  readonly address: string | null;
  readonly netmask: string | null;
  readonly method: string;
  readonly options: readonly string[] | null;
}

export interface ConvertedRule {
  /** The original rule. */
  readonly was: string;
  /** The converted rule, or null if it is omitted. */
  readonly becomes: string | null;
  /** Why the rule was changed or omitted. Empty if its meaning is unchanged. */
  readonly because: string;
}

/** Methods that trust an address. Behind a gate, they would admit every client that reaches the gate. */
const addressMethods = ["trust", "ident", "peer"];
const transportMethods = ["cert", "gss", "sspi"];

/** Methods that let a role with an MD5 password in. `md5` also admits one with a SCRAM password, by SCRAM. */
const md5Methods = ["md5", "password", ...addressMethods];

/**
 * `hasMd5` is true if some roles have MD5 passwords. All clients now match the first rule, including those
 * that used to match a later one.
 */
export function convertRulesForGate(rules: readonly HbaRule[], hasMd5 = false): readonly ConvertedRule[] {
  const emitted = new Set<string>();
  const admitsMd5 =
    hasMd5 && rules.some(({ type, method }) => type !== "local" && md5Methods.includes(method));
  return rules.map((rule) => {
    const converted = convertRule(rule, admitsMd5 ? "md5" : "scram-sha-256");
    if (converted.becomes === null || !emitted.has(converted.becomes)) {
      if (converted.becomes !== null) emitted.add(converted.becomes);
      return converted;
    }
    return { ...converted, becomes: null, because: "behind a gate, an earlier rule has the same effect" };
  });
}

function convertRule(rule: HbaRule, passwordMethod: string): ConvertedRule {
  const { type, method, address, netmask, options } = rule;
  const databases = rule.databases.filter((name) => name !== "replication");
  const formatNames = (names: readonly string[]) => names.map(quoteHbaToken).join(",");
  const rest = [method, ...(options ?? []).map(quoteOption)].join(" ");
  const where = netmask === null ? (address ?? "") : `${address}/${prefixOf(netmask)}`;
  const was = [type, formatNames(rule.databases), formatNames(rule.users), where, rest]
    .filter(Boolean)
    .join(" ");
  const omit = (because: string): ConvertedRule => ({ was, becomes: null, because });
  if (databases.length === 0) return omit("Holdfast writes the rules for replication");
  if (type === "local") return { was, becomes: was, because: "" };
  const becomes = (how: string) =>
    `host ${formatNames(databases)} ${formatNames(rule.users)} samehost ${how}`;
  // A rule against connections without TLS would keep everybody out.
  if (method === "reject" && type !== "host")
    return omit("PostgreSQL does not see how clients encrypt: their TLS ends at the edge");
  if (method === "reject")
    return isEverywhere(address)
      ? { was, becomes: becomes("reject"), because: "" }
      : omit("PostgreSQL cannot block addresses behind a gate: use the firewall of the edge's host");
  if (transportMethods.includes(method))
    return omit(`${method} does not work through a gate: give these users passwords`);
  if (addressMethods.includes(method))
    return {
      was,
      becomes: becomes(passwordMethod),
      because: `behind a gate, ${method} would admit every client: the rule now requires a password`,
    };
  if (method === "scram-sha-256" && method !== passwordMethod)
    return {
      was,
      becomes: becomes(passwordMethod),
      because: "roles with an MD5 password used to match another rule, and now match this one first",
    };
  return {
    was,
    becomes: becomes(rest),
    because: isEverywhere(address) ? "" : "all clients connect from the gate",
  };
}

/** `255.255.255.0` -> 24, `ffff::` -> 16. */
function prefixOf(netmask: string): number {
  const isIpv4 = netmask.includes(".");
  const parts = netmask
    .split(isIpv4 ? "." : ":")
    .map((part) => Number.parseInt(part || "0", isIpv4 ? 10 : 16));
  return parts.reduce((sum, part) => sum + part.toString(2).replaceAll("0", "").length, 0);
}

function isEverywhere(address: string | null): boolean {
  return address === null || ["all", "0.0.0.0", "::", "samehost"].includes(address);
}

/** PostgreSQL reports an option such as `ldapbasedn=dc=example, dc=net` without its quotes. */
function quoteOption(option: string): string {
  return /[\s,"#]/.test(option)
    ? option.replace(/=(.*)$/s, (_, value) => `="${value.replaceAll('"', '""')}"`)
    : option;
}

const keywords = /^(all|replication|sameuser|samerole|samegroup|[+/].*)$/;

/** The views of PostgreSQL show names without their quotes. In quotes, a word loses its meaning, and so does the `+` of a group. */
export function quoteHbaToken(word: string): string {
  if (keywords.test(word) && !/[\s,"#]/.test(word)) return word;
  const group = word.startsWith("+") ? "+" : "";
  return `${group}"${word.slice(group.length).replaceAll('"', '""')}"`;
}
