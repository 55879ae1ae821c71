/** A cart that every region writes: ordinary SQL, sent to the edge of the own region. `node cart.ts DATABASE_URL add tea` */
import pg from "pg";

const statements: Readonly<Record<string, string>> = {
  // `quantity` is a counter: what two regions add at the same time adds up.
  add: `insert into cart_items (cart, product, quantity) values ($1, $2, 1)
    on conflict (cart, product) do update set quantity = cart_items.quantity + 1`,
  // Of two notes the later one counts, and the other one is kept.
  note: "update cart_items set note = $3 where cart = $1 and product = $2",
  remove: "delete from cart_items where cart = $1 and product = $2",
};
const cart = 1;

const [url, act = "", ...values] = process.argv.slice(2);
if (!["show 0", "add 1", "note 2", "remove 1"].includes(`${act} ${values.length}`)) {
  process.stderr.write(
    "usage: cart.ts DATABASE_URL show | add PRODUCT | note PRODUCT TEXT | remove PRODUCT\n",
  );
  process.exit(2);
}

const database = new pg.Client(url);
await database.connect();
const statement = statements[act];
if (statement) await database.query(statement, [cart, ...values]);
// Not `select *`: Holdfast adds a column of its own.
const { rows } = await database.query(
  "select product, quantity, note from cart_items where cart = $1 order by product",
  [cart],
);
for (const { product, quantity, note } of rows)
  process.stdout.write(`${quantity} ${product}${note ? ` (${note})` : ""}\n`);
await database.end();
