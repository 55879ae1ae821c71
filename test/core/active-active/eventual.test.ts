/** Rows that several regions write end as their writes say, whatever happens on the way. */
import { test } from "node:test";
import { rules } from "./history.ts";
import { playMany } from "./many.ts";

for (const name of Object.keys(rules))
  test(`2,000 histories by the rule "${name}" end right in every region, and no version vanishes`, () => {
    playMany(name, 2000, 1);
  });
