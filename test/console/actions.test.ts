/** The console's confirmation dialogs and the commands that it shows. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { originHeader } from "../../src/core/model/operations/operation.ts";

interface Confirmation {
  readonly run: (given: object) => Promise<unknown>;
}

test("confirming as the second user returns the new token or the request to follow", async (t) => {
  // The console expects this browser global.
  Object.defineProperty(globalThis, "sessionStorage", { value: { getItem: () => "" }, configurable: true });
  const { confirmation } = (await import(new URL("../../src/console/actions.ts", import.meta.url).href)) as {
    confirmation: (proposal: object) => Confirmation;
  };
  const given = async (answer: object | null) => {
    const fetched = t.mock.method(globalThis, "fetch", async () => Response.json(answer));
    const outcome = await confirmation({ id: "3f9a1c", act: "add trainee", by: "lead", why: "" }).run({});
    fetched.mock.restore();
    return outcome;
  };
  assert.match(JSON.stringify(await given({ number: 4, token: "hfp_new" })), /shown once: hfp_new"/);
  for (const answer of [{ number: 5, token: null }, null])
    assert.deepEqual(await given(answer), { kind: "ok", text: "confirmed: add trainee" });
  const request = { id: "1", kind: "allow-data-loss", status: "pending", ifEpoch: 7 };
  assert.deepEqual(await given(request), request);
});

test("users of the shared token own their holds on a drain by the name that they entered", async (t) => {
  Object.defineProperty(globalThis, "sessionStorage", { value: { getItem: () => "" }, configurable: true });
  const { drain, undrain } = (await import(
    new URL("../../src/console/actions.ts", import.meta.url).href
  )) as Record<"drain" | "undrain", (...subject: readonly unknown[]) => Confirmation>;
  const origins: (string | null)[] = [];
  t.mock.method(globalThis, "fetch", async (_path: string, { headers }: RequestInit) => {
    origins.push(new Headers(headers).get(originHeader));
    return Response.json({}, { status: 409 });
  });
  for (const by of ["ann", "Оля"]) await assert.rejects(drain({ services: [] }, "west").run({ by }));
  await assert.rejects(undrain("west").run({ by: "ann" }));
  assert.deepEqual(origins, ["ann@console", `${encodeURIComponent("Оля")}@console`, "ann@console"]);
});

test("dialogs describe only effects that hold in the current state", async () => {
  const acts = (await import(new URL("../../src/console/actions.ts", import.meta.url).href)) as {
    switchover: (store: object, region: string) => { readonly effect: object };
    restart: (store: object) => { readonly effect: object };
    drain: (view: object, region: string) => { readonly effect: object };
  };
  const store = (member: object) => ({
    name: "orders",
    primary: { member: "pg-west", region: "west" },
    members: [{ name: "pg-west", ...member }],
  });
  const unlogged = "unlogged table orders.public.carts: each change of primary empties it";
  for (const act of [(one: object) => acts.switchover(one, "central"), acts.restart]) {
    assert.match(JSON.stringify(act(store({})).effect), /No database write is lost/);
    const effect = JSON.stringify(act(store({ remarks: [{ text: unlogged, isLostByChange: true }] })).effect);
    assert.match(effect, /carts/);
    assert.doesNotMatch(effect, /No database write is lost/);
  }
  const services = [
    { name: "shop", targets: ["west", "central"] },
    { name: "printer", targets: ["west"] },
  ];
  const drained = JSON.stringify(acts.drain({ services }, "west").effect);
  assert.match(
    drained,
    /requests to shop go to other regions.*no other region serves printer: its requests stay/,
  );
  assert.doesNotMatch(drained, /writes .* stop/);
});

test("every command that the console shows exists in the CLI", () => {
  const reference = readFileSync("docs/reference/cli.md", "utf8");
  const commands = globSync("src/console/*.ts").flatMap(
    (path) => readFileSync(path, "utf8").match(/(?<=`)holdfast(?: [a-z][a-z-]*)+/g) ?? [],
  );
  assert.ok(commands.includes("holdfast approve"));
  assert.deepEqual(
    commands.filter((command) => !reference.includes(command)),
    [],
  );
});

test("the minimum data loss is not rounded up", async () => {
  const { priceOf } = (await import(new URL("../../src/console/decisions.ts", import.meta.url).href)) as {
    priceOf: (view: object, store: object) => string;
  };
  const regions = [{ name: "east", agentAlive: true, beatMsAgo: 1 }];
  const least = (lagBytes: number) =>
    priceOf({ regions }, { members: [{ region: "east", lagBytes }] }).split(", ")[1];
  assert.deepEqual([0, 346_264, 2.5 * 2 ** 20].map(least), [
    undefined,
    "at least 346264 bytes of it",
    "at least 2 MiB of it",
  ]);
});
