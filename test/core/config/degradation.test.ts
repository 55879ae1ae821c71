/** Request classes and degradation levels: their compiled form, and errors for mistakes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compile, edit, exampleNames, exampleText, topologyOf } from "./text.ts";

const words = `
  classes:
    - name: checkout
      match: { methods: [POST], paths: [/orders, "/orders/*"] }
      priority: critical
      latencyTarget: 300ms
    - name: crawlers
      match: { header: { name: X-Crawler } }
      priority: sheddable
    - name: search
      match: { paths: ["/search*"] }
      divertTo: [eu-central]
  levels:
    automatic: 1
    flags: { recommendations: true, lite: false }
    page: { body: "<h1>back soon</h1>" }
    steps:
      - name: lean
        flags: { recommendations: false }
        classes: { crawlers: refuse, search: divert }
        saves: 30%
      - name: essential
        mode: ro
        flags: { lite: true }
        classes: { checkout: queue, search: stale }
        saves: 60%
      - name: closed
        mode: static
`;
const plain = exampleText("three-regions.yaml");
const text = edit(
  edit(plain, "  rules:\n", "  rules:\n    staleMax: 10m\n"),
  "  endpoints:\n",
  `${words.slice(1)}  endpoints:\n`,
);

test("classes and levels compile to the edge's format, with every level fully expanded", () => {
  const [service] = topologyOf(text).services;
  assert.deepEqual(service?.classes, [
    {
      name: "checkout",
      priority: "critical",
      methods: ["POST"],
      paths: ["/orders", "/orders/*"],
      latencyTargetMs: 300,
    },
    { name: "crawlers", priority: "sheddable", header: { name: "x-crawler", value: null } },
    { name: "search", priority: "standard", paths: ["/search*"], divertTo: ["eu-central"] },
  ]);
  const lean = { crawlers: "refuse", search: "divert" };
  const essential = { ...lean, search: "stale", checkout: "queue" };
  assert.deepEqual(service?.levels, {
    automatic: 1,
    flags: { recommendations: true, lite: false },
    page: { status: 200, contentType: "text/html; charset=utf-8", body: "<h1>back soon</h1>" },
    steps: [
      { name: "lean", mode: "rw", flags: { recommendations: false, lite: false }, classes: lean, saves: 0.3 },
      {
        name: "essential",
        mode: "ro",
        flags: { recommendations: false, lite: true },
        classes: essential,
        saves: 0.6,
      },
      {
        name: "closed",
        mode: "static",
        flags: { recommendations: false, lite: true },
        classes: essential,
        saves: 0.6,
      },
    ],
  });
});

test("a file without classes and levels keeps its digest from before those fields existed", () => {
  const before = [
    "1377e5d65dea50e092eb3b67bd98a1f6fc0914511cac8b72c61144d4b08a28a8",
    "682c13aec0a9509168b67449f66ed632594165b81fc5a420eb28f49ab0b35ea5",
    "e665dc290427495f960694e848060dc5f74c26ecff162be5808318f4e48061bb",
  ];
  assert.deepEqual(
    exampleNames.map(
      (name) => topologyOf(exampleText(name).replace(/^ +sessionContinuity:.*\n/m, "")).digest,
    ),
    before,
  );
  assert.notEqual(topologyOf(text).digest, topologyOf(edit(text, "saves: 30%", "saves: 31%")).digest);
});

/** Each edit causes one problem: its marked text, its message and its suggestion. */
const slips: readonly (readonly [from: string, to: string, mark: string, message: RegExp, hint: RegExp])[] = [
  ["priority: critical", "priority: crtical", "crtical", /found "crtical"/, /did you mean "critical"\?/],
  ["crawlers: refuse", "crawler: refuse", "refuse", /unknown class "crawler"/, /did you mean "crawlers"\?/],
  ["crawlers: refuse", "crawlers: refused", "refused", /found "refused"/, /did you mean "refuse"\?/],
  [
    "{ recommendations: false }",
    "{ recomendations: false }",
    "false",
    /unknown flag/,
    /did you mean "recommendations"\?/,
  ],
  [
    "divertTo: [eu-central]",
    "divertTo: [eu-centrl]",
    "eu-centrl",
    /unknown Region/,
    /did you mean "eu-central"\?/,
  ],
  ["divertTo: [eu-central]", "divertTo: []", "divert", /has no region to divert to/, /divertTo/],
  [
    "automatic: 1",
    "automatic: 4",
    "4",
    /level 4 does not exist/,
    /the service has 3 levels: add steps, or choose a lower number/,
  ],
  [
    "mode: static",
    "mode: rw",
    "rw",
    /level 3 has mode rw, but the level below has the stricter mode ro/,
    /a higher level cannot be less strict: move it down, or use the stricter mode/,
  ],
  ["saves: 60%", "saves: 10%", "10%", /level 2 saves less load than the level below/, /level 0/],
  ["staleMax: 10m", "staleMax: 0s", "stale", /edges cache no responses of "orders"/, /rules.staleMax/],
  [
    "- name: search",
    "- name: crawlers",
    "crawlers",
    /class "crawlers" is used twice/,
    /unique within their service/,
  ],
  ["- name: closed", "- name: lean", "lean", /level "lean" is used twice/, /unique within their service/],
  [
    "- name: checkout",
    "- name: other",
    "other",
    /a class cannot be named "other"/,
    /this name is reserved for requests that match no class/,
  ],
  ['["/search*"]', '["search*"]', "search*", /found "search\*"/, /a path without its query/],
  ['["/search*"]', '["/search?q=*"]', "/search?q=*", /found "\/search\?q=\*"/, /a path without its query/],
  ["paths:", "path:", "path", /unknown key "path"/, /did you mean "paths"\?/],
];

for (const [from, to, mark, message, hint] of slips)
  test(`a mistake is reported at its location: ${to}`, () => {
    const slipped = edit(text, from, to);
    const compiled = compile(slipped);
    assert.ok(compiled.kind === "invalid", "it was taken for valid");
    const reported = compiled.problems.find((problem) => message.test(problem.message));
    assert.ok(reported, compiled.problems.map((problem) => problem.message).join("\n"));
    assert.match(reported.hint, hint);
    const line = slipped.split("\n")[reported.line - 1] as string;
    const marked = line.slice(reported.column - 1, reported.column - 1 + reported.length);
    assert.ok(marked === mark || marked === `"${mark}"`, `it marks ${marked}`);
  });

test("a catch-all class before other classes is an error", () => {
  const compiled = compile(edit(text, "      match: { header: { name: X-Crawler } }\n", ""));
  assert.ok(compiled.kind === "invalid");
  assert.match(
    compiled.problems[0]?.message ?? "",
    /class "crawlers" matches every request, so later classes are never used/,
  );
  assert.match(compiled.problems[0]?.hint ?? "", /add a match, or move it to the end, after "search"/);
});

test("a file with classes and levels keeps its digest of 0.6.0", () => {
  assert.equal(topologyOf(text).digest, "fc13175a158836f81e8d878ba7be16bd3e491f331396e7850b7a6030bd2d2cf2");
});
