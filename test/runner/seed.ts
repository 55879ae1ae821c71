/** Loaded before every file with property tests, so that a case that fails once fails again. HOLDFAST_TEST_SEED tries others. */
import fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env.HOLDFAST_TEST_SEED ?? 20261223) });
