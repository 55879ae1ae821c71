/** The layers that follow a session share one decoded message, but only for equal bytes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { clientMessage, observedMessage } from "../../../../src/edge/sql/continuity/client-message.ts";
import { opaque } from "../../../../src/edge/sql/continuity/statement.ts";
import { bind, encodeMessage, execute, parse, sync } from "../../../../src/edge/sql/continuity/wire.ts";
import { unknownEffects } from "../../../../src/edge/sql/text/effects.ts";

const query = (sql: string) => encodeMessage("Q", `${sql}\0`);
const texts = [
  query("select 'é'"),
  query("select 1".padEnd(300)),
  parse("s", "select $1"),
  bind("p", "s"),
  execute("p"),
  sync,
];

function observe(text: string, isComplete = true) {
  return observedMessage(
    text.charCodeAt(0),
    Buffer.from(`..${text}..`, "latin1"),
    7,
    2 + text.length,
    isComplete,
  );
}

test("a message that the edge has decoded is not decoded again for the gate", () => {
  for (const text of texts) assert.equal(clientMessage(text), observe(text));
});

test("DECODE-1: a message that differs in its type, its length or any byte is decoded on its own", () => {
  const assertOwn = (text: string, other: string) => {
    clientMessage(text);
    assert.equal(observe(other).text, other);
  };
  for (const text of texts)
    for (let at = 5; at < text.length; at++) assertOwn(text, `${text.slice(0, at)}?${text.slice(at + 1)}`);
  const long = "x".repeat(5000);
  assertOwn(encodeMessage("Q", long), encodeMessage("P", long));
  assertOwn(encodeMessage("Q", long), encodeMessage("Q", long.slice(1)));
});

test("a partly received message is classified as having unknown effects, even if its bytes equal a complete message", () => {
  const text = query("select 1");
  clientMessage(text);
  const { effects, statements } = observe(text, false);
  assert.deepEqual([effects, statements], [unknownEffects, [opaque]]);
  assert.equal(observe(text).statements[0]?.kind, "read");
});
