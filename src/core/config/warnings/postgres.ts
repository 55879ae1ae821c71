/** Finds settings and locales that PostgreSQL does not have, and roles that it cannot make. */
import { inNetwork, parseIp, parseNetwork } from "../../model/traffic/network.ts";
import { quote } from "../decoding/scalar.ts";
import { nearest } from "../decoding/similar-word.ts";
import type { Draft, Drafts, DraftWarning } from "../draft.ts";
import { settingNames } from "./setting-names.ts";

const builtin = ["C", "C.UTF-8", "PG_UNICODE_FAST"];
/** Keywords of GRANT. */
const reserved = ["public", "none"];

export function postgresWarnings({ DataStore, Topology }: Drafts): readonly DraftWarning[] {
  const exportsLogs = Topology.some(({ spec }) => spec.logs);
  return DataStore.flatMap((draft) => {
    const found: DraftWarning[] = [
      ...unknownSettings(draft),
      ...wrongUnits(draft),
      ...notPreloaded(draft),
      ...rulesForClients(draft),
      ...encryptedRules(draft),
      ...rejectedRoles(draft),
      ...(exportsLogs ? unreadableLog(draft) : []),
    ];
    const { locale, roles } = draft.spec;
    const name = locale?.name;
    if (locale?.provider === "builtin" && name !== undefined && !builtin.includes(name))
      found.push({
        severity: "error",
        cause: "locale",
        draft,
        path: ["spec", "locale", "name"],
        message: `PostgreSQL has no builtin locale ${quote(name)}`,
        hint: `to take it from the operating system, write { provider: libc, name: ${name} }; these locales are the same on every host: ${builtin.join(", ")}`,
      });
    for (const [at, role] of (roles ?? []).entries())
      if (role?.name !== undefined && reserved.includes(role.name))
        found.push({
          severity: "error",
          cause: `role ${role.name}`,
          draft,
          path: ["spec", "roles", at, "name"],
          message: `${quote(role.name)} cannot be a role: PostgreSQL reserves the word`,
          hint: "give it another name",
        });
    return found;
  });
}

/**
 * A name that is not a misspelling of a known one may belong to a server that is built on PostgreSQL, so it
 * is only a warning.
 */
function unknownSettings(draft: Draft<"DataStore">): readonly DraftWarning[] {
  return Object.keys(draft.spec.settings ?? {}).flatMap((name): readonly DraftWarning[] => {
    const plain = name.toLowerCase();
    if (plain.includes(".") || settingNames.includes(plain)) return [];
    const meant = nearest(plain, settingNames);
    return [
      {
        severity: meant === null ? "warning" : "error",
        cause: `setting ${plain}`,
        draft,
        path: ["spec", "settings", name],
        message: `PostgreSQL 15 to 19 has no setting ${quote(name)}`,
        hint: meant === null ? "leave it out, or correct its name" : `did you mean ${meant}?`,
      },
    ];
  });
}

/** Values with which the agent finds no errors in PostgreSQL's standard error. */
const hidesErrors = new Map([
  ["logging_collector", /^(on|true|yes|1)$/i],
  ["log_destination", /^(?!.*stderr)/i],
  ["lc_messages", /^(?!C\b|POSIX|en[_.-]|en$)./i],
]);

function unreadableLog(draft: Draft<"DataStore">): readonly DraftWarning[] {
  return Object.entries(draft.spec.settings ?? {})
    .filter(([name, value]) => hidesErrors.get(name.toLowerCase())?.test(String(value)))
    .map(([name]) => ({
      severity: "warning",
      cause: `log ${name}`,
      draft,
      path: ["spec", "settings", name],
      message: `with this ${name}, PostgreSQL's errors do not reach the collector of logs`,
      hint: "leave the setting out, or send PostgreSQL's own log to the collector yourself",
    }));
}

/** Extensions whose library, of the same name, works only if PostgreSQL loads it when it starts. */
const preloaded = [
  "pg_stat_statements",
  "pg_cron",
  "pgaudit",
  "timescaledb",
  "citus",
  "pglogical",
  "pg_squeeze",
];

/** Only a warning: an adopted cluster may load it by its own files. */
function notPreloaded(draft: Draft<"DataStore">): readonly DraftWarning[] {
  const preload = draft.spec.preload ?? [];
  return (draft.spec.databases ?? []).flatMap((database, at) =>
    (database?.extensions ?? []).flatMap((name, place): readonly DraftWarning[] =>
      name === undefined || !preloaded.includes(name) || preload.includes(name)
        ? []
        : [
            {
              severity: "warning",
              cause: `preload ${name}`,
              draft,
              path: ["spec", "databases", at, "extensions", place],
              message: `${name} works only if PostgreSQL loads it when it starts`,
              hint: `write preload: [${[...preload, name].join(", ")}] into the spec; if members are already running, then run "holdfast restart"`,
            },
          ],
    ),
  );
}

/** Only a warning: the rule may be meant for a tool that connects to the members themselves. */
function rulesForClients(draft: Draft<"DataStore">): readonly DraftWarning[] {
  const hosts = (draft.spec.members ?? []).flatMap((member) => member?.address?.host ?? []);
  return (draft.spec.hba ?? []).flatMap((line = "", at): readonly DraftWarning[] => {
    const [, database, cidr = ""] = /^\s*host\w*\s+(\S+)\s+\S+\s+(\S+\/\d+)\s/.exec(line) ?? [];
    const network = parseNetwork(cidr);
    if (network === null || database === "replication") return [];
    const outside = hosts.filter((host) => parseIp(host) !== null && !inNetwork(network, host));
    if (outside.length === 0) return [];
    return [
      {
        severity: "warning",
        cause: `hba ${cidr}`,
        draft,
        path: ["spec", "hba", at],
        message: `this rule matches no client of an edge while the primary is at ${[...new Set(outside)].join(" or ")}`,
        hint: `PostgreSQL sees the address of its gate, and not the client's: write samehost instead of ${cidr}, and keep networks out with a firewall`,
      },
    ];
  });
}

/** A gate connects to its member in plain text. Only a warning, for the same reason. */
function encryptedRules(draft: Draft<"DataStore">): readonly DraftWarning[] {
  return (draft.spec.hba ?? []).flatMap((line = "", at): readonly DraftWarning[] => {
    const [type = "", database, ...rest] = line.replace(/#.*/, "").trim().split(/\s+/);
    const needsCertificate = rest.slice(2).some((field) => /^(cert$|clientcert=)/.test(field));
    if (
      database === "replication" ||
      !(needsCertificate || ["hostssl", "hostgssenc", "hostnossl"].includes(type))
    )
      return [];
    return [
      {
        severity: "warning",
        cause: `hba ${type}`,
        draft,
        path: ["spec", "hba", at],
        message:
          type === "hostnossl"
            ? "this rule also matches clients that connect to an edge with TLS"
            : "this rule matches no client of an edge",
        hint: "PostgreSQL sees a plain connection from its gate: write host with a password method, and configure TLS for clients on the Edge",
      },
    ];
  });
}

/** Settings that take a size. */
const sized = /(_mem|_buffers|_size)$/;
const units = ["B", "kB", "MB", "GB", "TB"];

/** PostgreSQL tells upper from lower case in units, and knows no short ones. */
function wrongUnits(draft: Draft<"DataStore">): readonly DraftWarning[] {
  return Object.entries(draft.spec.settings ?? {}).flatMap(([name, value = ""]): readonly DraftWarning[] => {
    const [, number = "", unit = ""] = /^([\d.]+)\s*([a-z]+)$/i.exec(value) ?? [];
    const meant = units.find((one) => one[0]?.toLowerCase() === unit[0]?.toLowerCase());
    if (!sized.test(name.toLowerCase()) || meant === undefined || units.includes(unit)) return [];
    const message = `${name} cannot be ${quote(value)}: PostgreSQL has no unit ${quote(unit)}`;
    const path = ["spec", "settings", name];
    return [
      { severity: "error", cause: `unit ${name}`, draft, path, message, hint: `write ${number}${meant}` },
    ];
  });
}

/** Holdfast's own rules come first, and role memberships are not in the topology. */
function rejectedRoles(draft: Draft<"DataStore">): readonly DraftWarning[] {
  return (draft.spec.hba ?? []).flatMap((line = "", at): readonly DraftWarning[] => {
    const [type = "", , role = "all", ...rest] = line.replace(/#.*/, "").trim().split(/\s+/);
    if (!type.startsWith("host") || role === "all" || !rest.includes("reject")) return [];
    return [
      {
        severity: "warning",
        cause: `hba reject ${role}`,
        draft,
        path: ["spec", "hba", at],
        message: `this rule does not reject ${role} if it is app, a member of app, or in spec.roles`,
        hint: "an earlier rule admits those roles: use ALTER ROLE ... NOLOGIN, or REVOKE CONNECT",
      },
    ];
  });
}
