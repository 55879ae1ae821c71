/** The labels and layout of the region map. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { StatusView } from "../../src/core/model/status.ts";
import { led, member, regions, whole } from "../core/review/worlds.ts";

interface Drawn {
  readonly type?: string;
  readonly props?: Record<string, unknown>;
}

// Imported by URL, because this project has no DOM types.
const { RegionMap } = (await import(new URL("../../src/console/map.ts", import.meta.url).href)) as {
  RegionMap: (props: { view: StatusView }) => Drawn;
};

function boxesIn(part: unknown): readonly Record<"x" | "y" | "width" | "height", number>[] {
  if (Array.isArray(part)) return part.flatMap(boxesIn);
  const { type, props } = (part ?? {}) as Drawn;
  return type === "rect" ? [props as never] : props ? boxesIn(props.children) : [];
}

test("a member that is rejoining is labelled as not ready", () => {
  const outputOf = (more: object) => {
    const members = [...led.members.filter((one) => one.region !== "west"), member("pg-west", "west", more)];
    return String(RegionMap({ view: { ...whole, dataStores: [{ ...led, members }] } }).props?.["aria-label"]);
  };
  assert.match(outputOf({ role: "standby" }), /west: standby/);
  assert.match(outputOf({ role: "none", state: "rejoining" }), /west: standby not ready/);
});

test("the boxes of up to 20 regions fit the map without overlapping", () => {
  for (let count = 1; count <= 20; count++) {
    const many = Array.from({ length: count }, (_, at) => ({ ...regions[0], name: `region-${at}` }));
    const map = RegionMap({ view: { ...whole, dataStores: [], regions: many } as StatusView });
    const [, , right = 0, bottom = 0] = String(map.props?.viewBox).split(" ").map(Number);
    const boxes = boxesIn(map);
    assert.equal(boxes.length, count);
    for (const [at, { x, y, width, height }] of boxes.entries()) {
      assert.ok(0 <= x && x + width <= right && 0 <= y && y + height <= bottom, `${at} of ${count}`);
      const over = boxes
        .slice(at + 1)
        .filter((box) => Math.abs(box.x - x) < width && Math.abs(box.y - y) < height);
      assert.deepEqual(over, [], `${at} of ${count}`);
    }
  }
});
