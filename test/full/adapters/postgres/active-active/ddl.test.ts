/** Schema changes of replicated tables on all PostgreSQL versions of this machine, whose catalogs differ. */
import { describe } from "node:test";
import { ddlSuite } from "../../../../adapters/postgres/active-active/ddl-suite.ts";
import { installations } from "../../../../adapters/postgres/lab.ts";

for (const { name, binDir } of await installations()) describe(name, () => ddlSuite(binDir, true));
