/** Several test files in one process, which loads what they share once. */
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";

for (const file of process.env.HOLDFAST_TEST_FILES?.split("\n") ?? [])
  await import(pathToFileURL(resolve(file)).href);
