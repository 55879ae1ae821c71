/** Active-active rows converge to the result of their writes, despite faults in delivery. */
import { test } from "node:test";
import { rules } from "./history.ts";
import { playMany } from "./many.ts";

for (const name of Object.keys(rules))
  test(`2,000 histories under the rule "${name}" converge correctly in every region, and lose no version`, () => {
    playMany(name, 2000, 1);
  });
