/** The SQLite store passes the contract of the port `store`. */

import { newSqlitePlace } from "../../../adapters/sqlite/place.ts";
import { storeContract } from "../../../contract/store.ts";

storeContract("sqlite", newSqlitePlace);
