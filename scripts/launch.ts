/** The command line of a checkout. A command that starts a lab runs from a build of the current sources, as its processes do. */
import { createRequire } from "node:module";
import { withoutNoun } from "../src/cli/help/nouns.ts";
import { currentBuild, programFile } from "../src/host/program-file.ts";

const args = withoutNoun(process.argv.slice(2));
const startsLab = ["demo", "dev", "lab", "practice"].includes(args[0] ?? "") && !args.includes("--help");
if (startsLab) await (await import("./build/checkout.ts")).useCheckoutBuild();

if (currentBuild() === null) await import("../src/cli/cli.ts");
else createRequire(import.meta.url)(programFile("src/cli/cli.ts"));
