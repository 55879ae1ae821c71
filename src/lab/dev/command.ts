/** Builds the arguments and environment of the user's command in one region. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { findTool } from "../net/tool.ts";
import type { ProcessSpec } from "../process.ts";
import { type Login, redirectVariables, urlOf, type Variables } from "./database-variables.ts";

export interface CommandContext {
  readonly region: string;
  /** Where the service should listen. */
  readonly port: number;
  readonly login: Login;
  /** Databases besides that of `login`. */
  readonly additionalDatabases: readonly string[];
  /** Variables from the project's files (`project-files.ts`). */
  readonly variables: Variables;
  readonly pidFile: string;
}

/**
 * Variables that PostgreSQL clients and many frameworks read, even if the project's files do not set them.
 */
const conventionalVariables: Variables = Object.fromEntries(
  [
    ...["HOST", "PORT", "USER", "PASSWORD", "DATABASE"].map((part) => `PG${part}`),
    ...["HOST", "SERVER", "PORT", "USER", "PASSWORD", "DB"].map((part) => `POSTGRES_${part}`),
    ...["HOST", "HOSTNAME", "PORT", "USER", "USERNAME", "PASSWORD", "PASS", "NAME", "DATABASE"].map(
      (part) => `DB_${part}`,
    ),
    ...["HOST", "PORT", "USER", "USERNAME", "PASSWORD", "NAME"].map((part) => `DATABASE_${part}`),
  ].map((name) => [name, ""]),
);

/** A single argument that contains whitespace runs in a shell, such as `'flask run --port $PORT'`. */
export function argvOf(command: readonly string[]): Pick<ProcessSpec, "command" | "args"> {
  const [first = "", ...rest] = command;
  return rest.length === 0 && /\s/.test(first)
    ? { command: "sh", args: ["-c", first] }
    : { command: first, args: rest };
}

/** Checked early, to fail before the three regions are started. */
export function commandExists(command: string, directory: string): boolean {
  return command.includes("/") ? existsSync(resolve(directory, command)) : findTool(command) !== null;
}

/** In the frameworks that we know, these variables take precedence over `.env`. */
export function environmentOf({
  region,
  port,
  login,
  additionalDatabases,
  variables,
  pidFile,
}: CommandContext): Variables {
  const { host, role, password, database } = login;
  const portText = String(port);
  return {
    PORT: portText,
    REGION: region,
    DATABASE_URL: urlOf(login),
    // Frameworks that do not read PORT.
    SERVER_PORT: portText,
    FLASK_RUN_PORT: portText,
    UVICORN_PORT: portText,
    ASPNETCORE_URLS: `http://127.0.0.1:${portText}`,
    // Rails refuses to start if it finds another instance's PID file.
    PIDFILE: pidFile,
    PGSSLMODE: "disable",
    SPRING_DATASOURCE_URL: `jdbc:postgresql://${host}:${login.port}/${encodeURIComponent(database)}`,
    SPRING_DATASOURCE_USERNAME: role,
    SPRING_DATASOURCE_PASSWORD: password,
    ...redirectVariables(login, { ...conventionalVariables, ...variables }),
    ...Object.fromEntries(
      additionalDatabases.map((name) => [variableOf(name), urlOf({ ...login, database: name })]),
    ),
  };
}

/** Returns the name of the variable with an additional database's URL. */
export function variableOf(database: string): string {
  return `DATABASE_URL_${database.toUpperCase().replace(/\W/g, "_")}`;
}
