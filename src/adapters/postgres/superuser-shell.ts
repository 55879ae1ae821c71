/** Finds how psql logs in as the superuser at the socket of a member on this host. */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { defaultDatabase } from "../../core/model/database/postgres.ts";
import type { DataStore, Member } from "../../core/model/topology.ts";
import { homeOf } from "../../host/accounts.ts";
import { jsonIn } from "../../host/files/best-effort.ts";
import { findProgram } from "../../host/find-program.ts";
import { stateDirectoryOf } from "./adopt/adopt.ts";
import { DatabaseError } from "./database-error.ts";
import { socketDirectory } from "./open.ts";
import { findOsUser } from "./server/os-user.ts";
import { findBinaries, majorOf } from "./server/process/binaries.ts";
import { readAdoptedSettings } from "./server/storage/adopted-settings.ts";
import { markerFile } from "./server/storage/member-file.ts";

/** The variables that psql inherits. Others may hold root's secrets, or point psql at another server. */
const inherited =
  /^(PATH|TERM|COLUMNS|TZ|LANG|LC_\w+|PAGER|LESS|EDITOR|VISUAL|PSQL\w+|PG(DATABASE|OPTIONS|APPNAME|TZ|CLIENTENCODING))$/;

/** The member's role according to its files, or null if this user sees no data of it on this host. */
export function localRoleOf({ name, dataDir }: Member): "primary" | "standby" | null {
  if (!existsSync(join(dataDir, "PG_VERSION"))) return null;
  // Members on different hosts may have the same path.
  const marker = jsonIn<{ member: string }>(join(dataDir, markerFile));
  if (marker !== null && marker.member !== name) return null;
  return existsSync(join(dataDir, "standby.signal")) ? "standby" : "primary";
}

/** The program and the options for `spawn`. PostgreSQL admits the owner of the member's files without a password. */
export async function superuserShell(store: DataStore, member: Member) {
  const stateDir = stateDirectoryOf(member);
  const { uid, gid } = statSync(stateDir);
  const env = {
    HOME: homeOf(uid) ?? "/",
    PGHOST: socketDirectory(stateDir, member),
    PGPORT: String(member.address.port),
    PGUSER: "holdfast",
    PGDATABASE:
      store.databases?.[0]?.name ?? readAdoptedSettings(member.dataDir)?.database ?? defaultDatabase,
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => inherited.test(name))),
  };
  return { program: await findPsql(member), options: { env, ...(process.getuid?.() === 0 && { uid, gid }) } };
}

async function findPsql({ dataDir }: Member): Promise<string> {
  const binaries = await findBinaries({ account: findOsUser(undefined), major: majorOf(dataDir) }).catch(
    () => null,
  );
  const matching = binaries && join(binaries.binDir, "psql");
  const program = matching && existsSync(matching) ? matching : findProgram("psql");
  if (program !== null) return program;
  throw new DatabaseError(
    "HOLDFAST_PG_NOT_FOUND",
    "psql is not installed: install PostgreSQL's client package",
  );
}
