/** How a data store sets up its PostgreSQL: the fields, and what they compile to. */
import { defaultRole, type PostgresConfig } from "../../model/database/postgres.ts";
import {
  byDefault,
  choice,
  list,
  map,
  object,
  optional,
  required,
  type ValueOf,
  withoutUnset,
} from "../decoding/shape.ts";

const settingName = {
  kind: "text",
  expected: "the name of a setting of PostgreSQL",
  example: "shared_buffers",
} as const;
const library = {
  kind: "text",
  pattern: "^[A-Za-z0-9_$/.-]{1,200}$",
  expected: "the name of a library",
  example: "pg_stat_statements",
} as const;

/** The length is PostgreSQL's own limit. Quotes are refused as mistakes, and `/` because it begins a pattern in `pg_hba.conf`. */
const identifier = (example: string) =>
  ({
    kind: "text",
    pattern: '^[^\\x00-\\x20\\x7f"/+][^\\x00-\\x1f\\x7f"]{0,62}$',
    expected: "a PostgreSQL identifier, 63 characters at most, without quotes",
    example,
  }) as const;

export const postgresFields = {
  settings: optional(
    map(settingName, { kind: "value", example: "8GB" }),
    "Settings of PostgreSQL, the same on every member, such as `shared_buffers: 8GB`. `--pg-setting` of an agent overrides them on its host. Settings that Holdfast controls are refused.",
  ),
  preload: optional(
    list(library),
    "Libraries that PostgreSQL loads when it starts (`shared_preload_libraries`), such as `pg_stat_statements`.",
  ),
  hba: optional(
    list({
      kind: "text",
      expected: "a line of pg_hba.conf",
      example: "host all reporting samehost scram-sha-256",
    }),
    "Further lines of `pg_hba.conf`. PostgreSQL reads them after those of Holdfast, which admit clients of the gate.",
  ),
  databases: optional(
    list(
      object({
        name: required(identifier("shop"), "Its name."),
        owner: byDefault(
          identifier("shop"),
          defaultRole,
          "Role that may create schemas and tables in the database.",
        ),
        extensions: byDefault(
          list(identifier("pg_trgm")),
          "[]",
          "Extensions that Holdfast creates in the database. They must be installed on every host.",
        ),
      }),
    ),
    "Databases. Holdfast creates missing ones, also those that you add later. Absent: `orders`.",
  ),
  roles: optional(
    list(
      object({
        name: required(identifier("reporting"), "Its name."),
        login: byDefault(
          { kind: "boolean" },
          "true",
          "Whether clients can log in with this role. Its password is in `roles.json` of the secrets directory.",
        ),
        memberOf: byDefault(
          list(identifier("pg_read_all_data")),
          "[]",
          "Roles that this role is a member of, such as `pg_read_all_data`.",
        ),
        connectionsMax: optional(
          { kind: "integer", min: 1, max: 262_143, example: 50 },
          "Maximum concurrent connections of this role, so that one service cannot exhaust them. Absent: only PostgreSQL's own limit applies.",
        ),
      }),
    ),
    "Roles. Holdfast creates missing ones, also those that you add later. Absent: `app`.",
  ),
  locale: optional(
    object({
      provider: byDefault(
        choice("builtin", "icu", "libc"),
        "builtin",
        "Library that compares text. `builtin` is the same on every host. `icu` and `libc` sort by language rules, and need the same version of their library on every host.",
      ),
      name: required(
        {
          kind: "text",
          pattern: "^[A-Za-z0-9_.@=-]{1,60}$",
          expected: "the name of a locale",
          example: "C.UTF-8",
        },
        "For `builtin`: `C.UTF-8` or, from PostgreSQL 18 on, `PG_UNICODE_FAST`. For `icu`: such as `de-AT`. For `libc`: such as `de_AT.UTF-8`.",
      ),
    }),
    "Locale of new clusters; an existing cluster keeps its own. Absent: `C.UTF-8`, which converts the case of all letters and sorts by code point.",
  ),
} as const;

const wishes = object(postgresFields);
type Spec = ValueOf<typeof wishes>;

/** Leaves out each field that the file does not set. */
export function assemblePostgres({ settings, ...spec }: Spec): PostgresConfig {
  return {
    ...(settings && {
      settings: Object.fromEntries(
        Object.entries(settings).map(([name, value]) => [name.toLowerCase(), value]),
      ),
    }),
    ...withoutUnset(spec),
  };
}
