/**
 * Loaded before every file with property tests, so that a failure is reproducible. HOLDFAST_TEST_SEED selects
 * another seed.
 */
import * as fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env.HOLDFAST_TEST_SEED ?? 20261223) });
