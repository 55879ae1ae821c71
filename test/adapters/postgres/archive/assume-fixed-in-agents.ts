/** Extends `assume-fixed-postgres.ts` to every process that this one starts. Import it first: those must run the sources, and no bundle. */
import "./assume-fixed-postgres.ts";
import { agentEnvironment } from "../../../../src/agent/units.ts";

delete process.env.HOLDFAST_BUILD;
process.env.NODE_OPTIONS = `--import=${import.meta.url}`;
agentEnvironment.NODE_OPTIONS += ` ${process.env.NODE_OPTIONS}`;
