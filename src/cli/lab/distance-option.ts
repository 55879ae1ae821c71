/** The `--distance` option of `demo`, `dev`, `lab up` and `lab chaos`. */
import { Option } from "commander";
import { parseSpanWithin } from "../input/span.ts";

/** `effect`: what the command does with it. */
export function distanceOption(effect: string): Option {
  const description = `round trip between any two regions, such as 80ms. ${effect}`;
  return new Option("--distance <span>", description).argParser(parseSpanWithin(2, 500));
}
