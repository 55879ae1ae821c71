/** Schema changes of replicated tables, on the first PostgreSQL of this machine. */
import { ddlSuite } from "../../../../adapters/postgres/active-active/ddl-suite.ts";
import { installations } from "../../../../adapters/postgres/lab.ts";

ddlSuite((await installations())[0]?.binDir ?? "", false);
