/**
 * The objects that Holdfast adds to an adopted cluster and removes at its release: its roles, a schema in the
 * database `postgres`, and the change capture of active-active tables.
 */
import { reservedRoles } from "../../../core/model/database/postgres.ts";
import { schema } from "../active-active/shared-table.ts";
import { epochSchemaSql } from "../server/epoch-row.ts";
import { disableLoginTriggersSql, publicSearchPathSql } from "../server/initialize.ts";
import type { OsUser } from "../server/os-user.ts";
import { verifierOf } from "../server/passwords.ts";
import { quoteBody, quoteIdentifier, quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";
import { archiveSlot } from "../server/settings/slot-settings.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import type { FormerCluster } from "../server/storage/adoption.ts";
import { connectToFormer } from "./original-service.ts";

/** Disables the cluster's event triggers, which may reject or log DDL. */
const withoutTriggers = "session_replication_role = replica";

/** Connects as the cluster's own superuser, whom the socket admits without a password. */
export async function createOwnRoles(server: Server, superuser: string): Promise<void> {
  const { admin, replicator } = server.context.secrets;
  const session = server.openSession(
    "holdfast-adopt",
    maintenanceDatabase,
    "",
    undefined,
    undefined,
    superuser,
  );
  const roles = [
    ["holdfast", "superuser", await verifierOf(admin)],
    ["replicator", "replication", await verifierOf(replicator)],
  ] as const;
  const statements = roles.map(
    ([name, attribute, verifier]) => `
      if not exists (select from pg_roles where rolname = '${name}') then create role ${name}; end if;
      alter role ${name} login ${attribute} password ${quoteText(verifier)};`,
  );
  try {
    await session.query(
      `set ${withoutTriggers};
       do ${quoteBody(`begin ${statements.join("")} end`)};
       grant pg_checkpoint to replicator;
       ${disableLoginTriggersSql}
       ${publicSearchPathSql}
       ${epochSchemaSql(null)}`,
      [],
      30_000,
    );
  } finally {
    session.close();
  }
}

/**
 * Removes the objects after the original service has started the cluster. Other objects that these roles own
 * are reassigned to the cluster's superuser.
 */
export async function removeOwnRoles(former: FormerCluster, account: OsUser): Promise<void> {
  const client = await connectToFormer(former, account, maintenanceDatabase);
  try {
    await client.query(`set ${withoutTriggers}`);
    await client.query("drop schema if exists holdfast cascade");
    // Nothing would advance the slot, so its WAL would fill the disk.
    await client.query(
      `select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = '${archiveSlot}'`,
    );
    const { rows } = await client.query<{ role: string; databases: readonly string[] }>(
      `select rolname as role, array(
         select distinct datname::text from pg_shdepend join pg_database as d on d.oid = dbid
         where refclassid = 'pg_authid'::regclass and refobjid = r.oid and datallowconn) as databases
       from pg_roles as r where rolname = any ($1)`,
      [reservedRoles],
    );
    const newOwner = quoteIdentifier(former.superuser);
    for (const { role, databases } of rows) {
      for (const name of new Set([...databases, maintenanceDatabase])) {
        const session = name === maintenanceDatabase ? client : await connectToFormer(former, account, name);
        try {
          // This drops the capture triggers too, whose log would otherwise grow without limit.
          await session.query(
            `set ${withoutTriggers}; drop schema if exists ${schema} cascade; reassign owned by ${role} to ${newOwner}; drop owned by ${role}`,
          );
        } finally {
          if (session !== client) await session.end();
        }
      }
      await client.query(`drop role ${role}`);
    }
  } finally {
    await client.end();
  }
}
