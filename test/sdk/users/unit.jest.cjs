/** A unit test of a service, with Jest: keys in memory, and a double of the session. */
const { memoryIdempotency } = require("@holdfast/sdk");

test("an order is created once per idempotency key", async () => {
  const query = jest.fn(async () => ({ rows: [{ id: 7 }] }));
  const idempotency = memoryIdempotency(() => ({ query }));
  const ask = (body) =>
    idempotency.perform({ method: "POST", path: "/orders", key: "a", body, scope: "" }, async (session) => {
      const { rows } = await session.query("INSERT ...");
      return { status: 201, body: rows[0] };
    });
  const [first, second] = [await ask("tea"), await ask("tea")];
  expect([first.status, String(second.body)]).toEqual([201, '{"id":7}']);
  expect((await ask("coffee")).status).toBe(422);
  expect(query).toHaveBeenCalledTimes(1);
  expect(await idempotency.sweep()).toBe(1);
  expect((await ask("coffee")).status).toBe(201);
});
