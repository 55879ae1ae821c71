/** No SQL text crashes or stalls its analysis, or hides a statement from it. `npm run bench -- fuzz` runs many more cases. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { classify } from "../../../../src/edge/sql/continuity/statement.ts";
import { StatementHistory } from "../../../../src/edge/sql/gate/statement-history.ts";
import { PreparedStatements } from "../../../../src/edge/sql/handover/prepared-statements.ts";
import { analyzedMaxBytes } from "../../../../src/edge/sql/protocol/message-splitter.ts";
import { ProtocolState } from "../../../../src/edge/sql/protocol/postgres-wire.ts";
import { cachedEffects, effectsOf, effectsOfBody } from "../../../../src/edge/sql/text/effects.ts";
import { tokenize } from "../../../../src/edge/sql/text/tokens.ts";
import { message } from "../../../../src/host/postgres-messages.ts";

const numRuns = Number(process.env.HOLDFAST_FUZZ_RUNS ?? 500);
const keywords =
  "select set local reset do execute begin then create function as prepare deallocate update to true false";
const piece = fc.constantFrom(
  ...keywords.split(" ").map((word) => `${word} `),
  ..."' '' \" \\ $ $$ $a$ $1 e' u& /* */ -- ( ) ; , . = :: a a.b 'a.b' 0 17 \n \xe9 \0 set_config( currval( format(".split(
    " ",
  ),
  " ",
);
const text = (maxLength: number) =>
  fc.array(piece, { maxLength, size: "max" }).map((pieces) => pieces.join(""));

test("any text is analyzed without an exception, and with the same result from the cache", async () => {
  await fc.assert(
    fc.property(text(20), (sql) => {
      classify(sql);
      effectsOfBody(sql, true);
      assert.deepEqual(cachedEffects.ofQuery(sql), effectsOf(sql));
    }),
    { numRuns },
  );
});

test("no content of a string, an identifier or a comment hides the statement after it", async () => {
  const quoted = fc.constantFrom<(content: string) => string>(
    (content) => `'${content.replaceAll("'", "''")}'`,
    (content) => `'${content.replaceAll("\\", "\\\\").replaceAll("'", "\\'")}'`,
    (content) => `E'${content.replaceAll("\\", "\\\\").replaceAll("'", "\\'")}'`,
    (content) => `"x${content.replaceAll('"', '""')}"`,
    (content) => `$tag$${content}$tag$`,
    (content) => `1 /* /* ${content.replaceAll("*", "")} */ */`,
    (content) => `1 --${content.replaceAll("\n", "")}\n`,
  );
  await fc.assert(
    fc.property(quoted, text(8), (quote, content) => {
      const sql = `select ${quote(content)}; commit`;
      const statements = tokenize(sql);
      if (statements === null) assert.ok(sql.includes("\\'"), "only a backslash before a quote is ambiguous");
      else
        assert.deepEqual(
          statements.map(({ tokens }) => [tokens[0], tokens.length]),
          [
            ["select", 2],
            ["commit", 1],
          ],
        );
    }),
    { numRuns },
  );
});

test("the longest text that is analyzed takes linear time, whatever it repeats", async (t) => {
  // Linear analysis needs some tens of milliseconds at this length, and quadratic analysis many seconds.
  const cpuMaxMs = 1500;
  const frame = fc.constantFrom<string>(
    "%",
    "select %",
    "select '%'",
    "do $x$ % $x$",
    "do $x$ begin execute $y$ % $y$; end $x$",
  );
  let slowest = { ms: 0, sample: "" };
  await fc.assert(
    fc.property(frame, text(4), text(2), (around, opening, closing) => {
      const count = analyzedMaxBytes / Math.max(1, opening.length + closing.length);
      const sql = around.split("%").join(opening.repeat(count) + closing.repeat(count));
      const before = process.threadCpuUsage();
      classify(sql);
      effectsOf(sql);
      const ms = process.threadCpuUsage(before).user / 1000;
      if (slowest.ms < ms) slowest = { ms, sample: JSON.stringify([around, opening, closing]) };
      assert.ok(ms < cpuMaxMs, `${ms} ms`);
    }),
    {
      numRuns: 5 + Math.ceil(numRuns / 100),
      endOnFailure: true,
      examples: [
        ["select '%'", "12 set 2025;Rua do Porto\n", ""],
        ["select %", "set_config('a.b',", ",true)"],
        ["select $%$", "a", "$a"],
        ["select '%'", "\\", "''"],
        ["%", "/*", "*/"],
      ],
    },
  );
  t.diagnostic(`slowest: ${Math.round(slowest.ms)} ms of CPU for ${slowest.sample}`);
});

test("malformed and unexpected messages raise no exception, wherever chunks end", async () => {
  const messages = (types: string) =>
    fc
      .array(fc.tuple(fc.constantFrom(...types), text(6)))
      .map((all) => Buffer.concat(all.map(([type, body]) => message(type, body))));
  await fc.assert(
    fc.property(
      messages("QPBDECSFHd"),
      messages("123tTnCEZSD"),
      fc.integer({ min: 1, max: 40 }),
      (requests, responses, size) => {
        const [whole, cut, prepared] = [
          new StatementHistory(),
          new StatementHistory(),
          new PreparedStatements(),
        ];
        const [gate, edge] = [new ProtocolState({ fromClient: cut }), new ProtocolState(prepared)];
        new ProtocolState({ fromClient: whole }).fromClient(requests);
        for (let at = 0; at < requests.length; at += size)
          for (const follower of [gate, edge]) follower.fromClient(requests.subarray(at, at + size));
        for (let at = 0; at < responses.length; at += size)
          edge.fromServer(responses.subarray(at, at + size));
        prepared.interrupt();
        prepared.expectations(true).of("", "");
        assert.deepEqual(
          [cut.settingNames, cut.unnamed, cut.mayHaveHiddenState],
          [whole.settingNames, whole.unnamed, whole.mayHaveHiddenState],
        );
      },
    ),
    { numRuns },
  );
});
