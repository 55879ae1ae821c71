/** `holdfast demo --eventual`, and the cart of `examples/cart` in it, as its README says. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { eventually } from "../../eventually.ts";
import { DemoProcess } from "../../lab/demo-process.ts";

const run = async (file: string, ...args: readonly string[]) => {
  const path = fileURLToPath(new URL(`../../../${file}`, import.meta.url));
  return (await promisify(execFile)(process.execPath, [path, ...args])).stdout;
};

test("the demo merges the rows of two partitioned regions, and the cart works in both", {
  timeout: 300_000,
}, async (t) => {
  const demo = await DemoProcess.start(["--eventual", "--no-load"]);
  t.after(() => demo.remove());
  assert.match(demo.printed, /tea +1 +2, "a gift" +3, "fragile" +4, "fragile"/);
  assert.match(demo.printed, /jam +1 +- +1 +- /);
  const [west = "", central = ""] = ["WEST", "CENTRAL"].map(
    (name) => new RegExp(`${name}='(.*)'`).exec(demo.printed)?.[1],
  );
  const cart = (...args: readonly string[]) => run("examples/cart/cart.ts", ...args);
  assert.equal(await cart(west, "add", "tea"), "1 tea\n");
  await cart(central, "add", "tea");
  await cart(central, "note", "tea", "a gift");
  await eventually("the west has all", 60_000, async () => (await cart(west, "show")) === "2 tea (a gift)\n");
  await assert.rejects(cart(west, "note", "tea"), /usage: /);
  assert.match(
    await run("src/cli/cli.ts", "conflicts", "--state", demo.stateFile),
    /lost +note = a gift +\(eu-west/,
  );
  await demo.end();
});
