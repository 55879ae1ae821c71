/** Finds the topology's extensions that a standby's host lacks. It streams without them, but its queries would fail after a failover. */
import type { PostgresConfig } from "../../../../core/model/database/postgres.ts";
import type { Member } from "../../../../core/model/topology.ts";
import type { Server } from "../server.ts";
import type { PreparedQuery } from "../session.ts";

const installedQuery: PreparedQuery = {
  name: "installed-extensions",
  text: "select name::text as name from pg_available_extensions()",
};

/** Returns a one-sentence warning, or an empty string if all extensions are installed or the topology names none. */
export async function missingExtensions(server: Server, timeoutMs: number): Promise<string> {
  const { member, store } = server.context.conf;
  const declared = extensionsOf(store);
  if (declared.length === 0) return "";
  const installed = await server.monitoringQuery<{ name: string }>(installedQuery, timeoutMs);
  return describeMissing(
    member,
    declared.filter((extension) => !installed.some(({ name }) => name === extension)),
  );
}

function extensionsOf({ databases = [] }: PostgresConfig): readonly string[] {
  return [...new Set(databases.flatMap(({ extensions }) => extensions))];
}

function describeMissing(member: Member, missing: readonly string[]): string {
  return missing.length === 0
    ? ""
    : `the host of ${member.name} lacks the extension${missing.length === 1 ? "" : "s"} ${missing.join(", ")}, and queries would fail if ${member.name} became the primary: install the packages there`;
}
