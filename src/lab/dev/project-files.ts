/**
 * Reads a project's database settings from `.env` and Compose files, and finds the dumps that they reference.
 */
import { existsSync, readdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseEnv } from "node:util";
import { parse } from "yaml";
import { readBounded } from "../../host/files/bounded-file.ts";
import { decodeText } from "../../host/files/text-file.ts";
import { namesIn, otherEngineIn, type Variables } from "./database-variables.ts";

export interface ProjectFiles {
  /** The variables of all files. Earlier files take precedence. */
  readonly variables: Variables;
  /** The role, password and database that the service expects. */
  readonly names: ReturnType<typeof namesIn>;
  /** Absolute paths of the SQL files that initialize the database. */
  readonly dumps: readonly string[];
  /** Warnings for the user. */
  readonly notes: readonly string[];
}

/** In the order of precedence that frameworks use. */
const environmentFiles = [".env.local", ".env.development", ".env", ".env.example", ".env.sample"];
const composeFiles = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/** Such as `docker-compose.postgres.yml`, in projects that support several databases. */
const otherComposeFile = /^(docker-)?compose[.-].+\.ya?ml$/;
const bytesMax = 2 ** 20;

interface ComposeService {
  readonly image?: unknown;
  readonly environment?: unknown;
  readonly volumes?: unknown;
  readonly depends_on?: unknown;
}

type Services = Readonly<Record<string, ComposeService>>;

export function inspectProject(directory: string): ProjectFiles {
  const notes: string[] = [];
  const read = (file: string): string | null => {
    const path = join(directory, file);
    if (!existsSync(path) || !statSync(path).isFile()) return null;
    try {
      const decoded = decodeText(readBounded(path, bytesMax));
      if (decoded.kind !== "undecodable") return decoded.text;
      notes.push(`cannot read ${file}: ${decoded.because}`);
    } catch (error) {
      notes.push(`cannot read ${file}: ${(error as Error).message}`);
    }
    return null;
  };
  let variables: Variables = {};
  for (const file of environmentFiles)
    variables = { ...(parseEnv(read(file) ?? "") as Variables), ...variables };

  const { file: composeFile, services } = findCompose(directory, (file) =>
    servicesIn(read(file) ?? "", file, notes),
  );
  const databases = Object.entries(services).filter(([, one]) => isPostgres(one));
  const environments = Object.entries(services).map(
    ([name, one]) => [name, environmentOf(one, variables)] as const,
  );
  const databaseEnvironment =
    environments.find(([name]) => databases.some(([database]) => database === name))?.[1] ?? {};
  for (const [name, environment] of environments)
    if (!databases.some(([database]) => database === name)) variables = { ...environment, ...variables };

  const other = otherEngineIn(variables);
  if (other !== null)
    notes.push(
      `${other.name} names ${other.engine}, and Holdfast replicates only PostgreSQL: what the service stores there is lost with its region`,
    );
  const otherServices = Object.entries(services)
    .filter(
      ([name, one]) => typeof one.image === "string" && !databases.some(([database]) => database === name),
    )
    // A Compose service that depends on the database is the one that `holdfast dev` runs.
    .filter(([, one]) => !databases.some(([database]) => dependsOn(one, database)))
    .map(([name]) => name);
  if (otherServices.length > 0)
    notes.push(
      `${composeFile} also names ${otherServices.join(", ")}: start those that your service needs yourself`,
    );
  return {
    variables,
    names: { ...namesIn(databaseEnvironment), ...namesIn(variables) },
    dumps: databases.flatMap(([, one]) => dumpsOf(one, directory)),
    notes,
  };
}

/** Returns the first Compose file with a PostgreSQL service, or else the default one. */
function findCompose(
  directory: string,
  servicesOf: (file: string) => Services,
): { readonly file: string | undefined; readonly services: Services } {
  const defaultFile = composeFiles.find((file) => existsSync(join(directory, file)));
  const others = readdirSync(directory)
    .filter((file) => otherComposeFile.test(file))
    .sort();
  const first = { file: defaultFile, services: defaultFile === undefined ? {} : servicesOf(defaultFile) };
  if (Object.values(first.services).some(isPostgres)) return first;
  for (const file of others) {
    const services = servicesOf(file);
    if (Object.values(services).some(isPostgres)) return { file, services };
  }
  return first;
}

function servicesIn(text: string, file: string, notes: string[]): Services {
  try {
    const { services } = (parse(text) ?? {}) as { readonly services?: unknown };
    if (typeof services !== "object" || services === null) return {};
    const found = Object.entries(services as Record<string, unknown>);
    return Object.fromEntries(found.filter(([, one]) => typeof one === "object" && one !== null)) as Record<
      string,
      ComposeService
    >;
  } catch (error) {
    notes.push(`cannot read ${file}: ${(error as Error).message.split("\n")[0]}`);
    return {};
  }
}

/** `depends_on` is a list of names, or a map. */
function dependsOn({ depends_on: needed }: ComposeService, name: string): boolean {
  return Array.isArray(needed) ? needed.includes(name) : Object.hasOwn((needed ?? {}) as object, name);
}

function isPostgres({ image, environment }: ComposeService): boolean {
  return (
    (typeof image === "string" && /postg|pgvector|timescale/i.test(image)) ||
    /POSTGRES_(DB|PASSWORD)/.test(JSON.stringify(environment ?? ""))
  );
}

/** A map, or a list of `NAME=value`; `${NAME:-default}` is filled in. */
function environmentOf({ environment }: ComposeService, variables: Variables): Variables {
  const pairs: readonly (readonly [string, unknown])[] = Array.isArray(environment)
    ? environment.map((line) => {
        const text = String(line);
        const at = text.indexOf("=");
        return at < 0 ? [text, null] : [text.slice(0, at), text.slice(at + 1)];
      })
    : Object.entries((environment ?? {}) as Record<string, unknown>);
  const interpolate = (value: unknown) =>
    String(value).replace(/\$\{(\w+)(?::?-([^}]*))?\}/g, (_all, name: string, fallback = "") =>
      String(variables[name] ?? fallback),
    );
  return Object.fromEntries(
    pairs
      .filter(([, value]) => value !== null && value !== undefined)
      .map(([name, value]) => [name, interpolate(value)]),
  );
}

/** What the image runs at its first start: https://hub.docker.com/_/postgres, "Initialization scripts". */
function dumpsOf({ volumes }: ComposeService, directory: string): readonly string[] {
  if (!Array.isArray(volumes)) return [];
  const sources = volumes.flatMap((volume: unknown) => {
    const { source, target } = (typeof volume === "object" && volume !== null ? volume : {}) as Record<
      string,
      unknown
    >;
    const [from = "", to = ""] =
      typeof volume === "string" ? volume.split(":") : [String(source), String(target)];
    return to.startsWith("/docker-entrypoint-initdb.d") ? [resolve(directory, from)] : [];
  });
  return sources.flatMap((path) => {
    if (!existsSync(path)) return [];
    const files = statSync(path).isDirectory()
      ? readdirSync(path)
          .sort()
          .map((name) => join(path, name))
      : [path];
    return files.filter((file) => /\.sql(\.gz)?$/.test(file));
  });
}
