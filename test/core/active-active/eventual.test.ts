/** Active-active rows converge to the result of their writes, despite faults in delivery. */
import { test } from "node:test";
import { isThorough } from "../../thorough.ts";
import { rules } from "./history.ts";
import { playMany } from "./many.ts";

const count = isThorough ? 2000 : 500;

for (const name of Object.keys(rules))
  test(`${count} histories under the rule "${name}" converge correctly in every region, and lose no version`, () => {
    playMany(name, count, 1);
  });
