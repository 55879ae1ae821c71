/** Uses what the examples of the guide export, once they are compiled: prints what each gives. */
const compiled = (name) => import(`./guide/${name}.js`);
const [{ hint }, { db, kysely }, { isOn }, { idempotency }] = await Promise.all(
  ["age", "database", "flags", "orders.test"].map(compiled),
);

const call = { method: "POST", path: "/orders", key: "a", body: "tea", scope: "" };
const answer = await idempotency.perform(call, async (session) => {
  const { rows } = await session.query("INSERT ...");
  return { status: 201, body: rows[0] };
});
const told = {
  drizzle: (await db.execute("SELECT item FROM orders")).rows[0].item,
  kysely: (await kysely.selectFrom("orders").select("item").executeTakeFirst()).item,
  isOn,
  hint: await hint(),
  unit: String(answer.body),
};
process.stdout.write(`${JSON.stringify(told)}\n`, () => process.exit());
