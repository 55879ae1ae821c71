/**
 * Reads a service's database settings from its environment variables, and rewrites them for another server.
 */

/** A database's address and credentials. */
export interface Login {
  readonly host: string;
  readonly port: number;
  readonly role: string;
  readonly password: string;
  readonly database: string;
}

export type Variables = Readonly<Record<string, string>>;
type LoginField = keyof Login;

const urlPattern =
  /^(?<scheme>(?:jdbc:)?(?:postgres|postgresql|postgis|pgsql|ecto)(?:\+\w+)?):\/\/(?:(?<role>[^:@/]*)(?::(?<password>[^@/]*))?@)?(?<host>[^/?]*)(?:\/(?<database>[^?]*))?(?<query>\?.*)?$/i;
/** Such as `host=localhost dbname=shop`, or `Host=localhost;Database=shop`. */
const keywordPattern =
  /\b(host|server|port|user ?name|user ?id|user|uid|password|pwd|dbname|database|sslmode|ssl mode)\s*=\s*([^;\s]*)/gi;
/** Such as `DB_HOST` or `SHOP_DATABASE_PASSWORD`. */
const fieldVariablePattern =
  /^(?:\w+_)?(?:DB|DATABASE|POSTGRES|POSTGRESQL|PG|PSQL|SQL|TYPEORM)_?(HOST|HOSTNAME|SERVER|ADDRESS|PORT|USER|USERNAME|PASSWORD|PASS|PWD|DB|DATABASE|NAME|DBNAME)$/i;

/** Such as `DB_CLIENT=pg`, which selects PostgreSQL in a service that supports several engines. */
const engineVariablePattern = /^(?:\w+_)?(?:DB|DATABASE)\w*=(?:pg|pgsql|postgres|postgresql)$/i;

const partOf: Readonly<Record<string, LoginField>> = {
  host: "host",
  hostname: "host",
  server: "host",
  address: "host",
  port: "port",
  user: "role",
  username: "role",
  userid: "role",
  uid: "role",
  password: "password",
  pass: "password",
  pwd: "password",
  db: "database",
  database: "database",
  name: "database",
  dbname: "database",
};

export function urlOf(login: Login): string {
  return rewriteUrl(login, "postgresql://");
}

/** Returns the PostgreSQL-related variables, rewritten to point to `login`. */
export function redirectVariables(login: Login, variables: Variables): Variables {
  const found: Record<string, string> = {};
  for (const [name, value] of Object.entries(variables)) {
    const part = partNamed(name);
    if (urlPattern.test(value)) found[name] = rewriteUrl(login, value);
    else if (isKeywordString(value)) found[name] = rewriteKeywords(login, value);
    else if (part !== null) found[name] = String(login[part]);
    else if (engineVariablePattern.test(`${name}=${value}`)) found[name] = value;
  }
  return found;
}

/** The role, password and database that the variables name. */
export function namesIn(variables: Variables): Partial<Pick<Login, "role" | "password" | "database">> {
  const found: Partial<Record<LoginField, string>> = {};
  const setField = (part: LoginField | undefined, value = "") => {
    // Skip unexpanded references such as `${DB_USER}`.
    if (part !== undefined && value !== "" && !value.includes("$")) found[part] ??= value;
  };
  for (const value of Object.values(variables)) {
    const { role, password, database } = urlPattern.exec(value)?.groups ?? {};
    for (const [part, text] of Object.entries({ role, password, database }))
      setField(part as LoginField, decoded(text));
    if (isKeywordString(value))
      for (const [, word = "", text] of value.matchAll(keywordPattern)) setField(partOfWord(word), text);
  }
  for (const [name, value] of Object.entries(variables)) setField(partNamed(name) ?? undefined, value);
  const { role, password, database } = found;
  return { ...(role && { role }), ...(password && { password }), ...(database && { database }) };
}

/** Finds a variable that names another database engine, such as `mysql`. */
export function otherEngineIn(
  variables: Variables,
): { readonly name: string; readonly engine: string } | null {
  for (const [name, value] of Object.entries(variables)) {
    const engine = /^(mysql|mariadb|mongodb|sqlite|sqlserver|file)\b/i.exec(value)?.[1];
    if (engine !== undefined && /DB|DATABASE|MONGO/i.test(name))
      return { name, engine: engine === "file" ? "sqlite" : engine.toLowerCase() };
  }
  return null;
}

function partNamed(name: string): LoginField | null {
  return partOf[fieldVariablePattern.exec(name)?.[1]?.toLowerCase() ?? ""] ?? null;
}

function partOfWord(word: string): LoginField | undefined {
  return partOf[word.toLowerCase().replace(" ", "")];
}

function isKeywordString(value: string): boolean {
  const found = new Set([...value.matchAll(keywordPattern)].map(([, word = ""]) => partOfWord(word)));
  return found.has("host") && found.has("database");
}

function rewriteUrl({ host, port, role, password, database }: Login, value: string): string {
  const { scheme = "", query = "" } = urlPattern.exec(value)?.groups ?? {};
  const rest = query
    .replace(/\bsslmode=[\w-]+/i, "sslmode=disable")
    .replace(/\bssl=true/i, "ssl=false")
    .replace(/\buser=[^&]*/i, `user=${encodeURIComponent(role)}`)
    .replace(/\bpassword=[^&]*/i, `password=${encodeURIComponent(password)}`);
  const userInfo = /^jdbc:/i.test(scheme)
    ? ""
    : `${encodeURIComponent(role)}:${encodeURIComponent(password)}@`;
  return `${scheme}://${userInfo}${host}:${port}/${encodeURIComponent(database)}${rest}`;
}

function rewriteKeywords(login: Login, value: string): string {
  const text = value.replace(keywordPattern, (_whole, word: string) => {
    const part = partOfWord(word);
    return `${word}=${part === undefined ? "disable" : login[part]}`;
  });
  if (/\bport\s*=/i.test(text)) return text;
  return text.includes(";") ? `${text.replace(/;?$/, ";")}Port=${login.port}` : `${text} port=${login.port}`;
}

function decoded(text: string | undefined): string | undefined {
  try {
    return text === undefined ? undefined : decodeURIComponent(text);
  } catch {
    return text;
  }
}
