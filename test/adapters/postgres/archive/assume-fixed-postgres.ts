/**
 * Makes this process treat PostgreSQL 17.12 as a version with correct incremental backups, because no such version is released yet.
 * Tests that import it must avoid the defect (a COPY into a table that VACUUM has truncated), unless they want a wrong restore.
 */
import { firstCorrectMinors } from "../../../../src/core/archive/incremental.ts";

Object.assign(firstCorrectMinors, { 17: 12 });
