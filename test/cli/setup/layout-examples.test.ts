/** The topologies from which an unattended installation starts. */
import { test } from "node:test";
import { layouts, starterText } from "../../../src/core/config/starter.ts";
import { assertTranscript } from "../../transcript.ts";

test("examples/layouts has what init writes for each layout", () => {
  for (const layout of layouts) {
    const regions = [
      {
        name: "west",
        host: "10.1.0.5",
        moreHosts: layout === "synchronous" ? [] : ["10.1.1.5", "10.1.2.5"],
        votesOnly: false,
      },
      { name: "east", host: "10.2.0.5", votesOnly: false },
      ...(layout === "two-regions" ? [] : [{ name: "north", host: "10.3.0.5", votesOnly: true }]),
    ];
    const readOnlyMaxAge = layout === "two-regions" ? "1h" : undefined;
    assertTranscript(
      new URL(`../../../examples/layouts/${layout}.yaml`, import.meta.url),
      starterText({
        name: "shop",
        mode: "approve",
        layout,
        regions,
        readOnlyMaxAge,
        servicePort: null,
        etcd: [],
        stateDir: "/var/lib/holdfast",
      }),
    );
  }
});
