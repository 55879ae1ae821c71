/** A service's output: complete lines, and the line that explains its exit. */
import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { adviceOn } from "../../../src/lab/dev/advice.ts";
import { ServiceLog } from "../../../src/lab/dev/service-log.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("output is shown in complete lines, only errors during a drill, and the last lines give the exit reason", (t) => {
  const folder = temporaryDirectory(t);
  const file = join(folder, "service.log");
  const shown: string[] = [];
  const log = new ServiceLog(file, (line) => shown.push(line));
  t.after(() => log.close());
  const says = (text: string) => {
    appendFileSync(file, text);
    log.read();
  };
  says("listening\nhalf ");
  says("a line\n");
  assert.deepEqual(shown.splice(0), ["listening", "half a line"]);
  log.isBrief = true;
  says(`GET / 200\nGET / 200\n${"query failed\n".repeat(9)}`);
  assert.deepEqual(
    shown.splice(0),
    Array.from({ length: 5 }, () => "query failed"),
  );
  log.isBrief = false;
  says("\u001b[31m⨯ Another dev server is already running.\u001b[0m\n- Dir: /srv\n\u001b[?25h\n");
  assert.match(shown[0] ?? "", /^\.\.\. 6 more lines in /);
  assert.equal(log.lastWords, "⨯ Another dev server is already running.");
  assert.match(adviceOn(log.lastWords, "npm run dev"), /^The instances share a directory/);
  const rails = new ServiceLog(join(folder, "rails.log"), () => undefined);
  t.after(() => rails.close());
  appendFileSync(join(folder, "rails.log"), 'Could not load server "webrick".\n\nRun `rails --help`.\n');
  assert.equal(rails.lastWords, 'Could not load server "webrick".');
  assert.equal(adviceOn("bye", "npm start"), "");
});

test("a drill reports the first database error, whatever a framework prints around it", (t) => {
  const folder = temporaryDirectory(t);
  const file = join(folder, "service.log");
  const log = new ServiceLog(file, () => undefined);
  t.after(() => log.close());
  appendFileSync(file, "TypeError: of a request before\n");
  log.clearError();
  assert.equal(log.firstError, null);
  appendFileSync(file, "ERROR:    Exception in ASGI application\n");
  assert.equal(log.firstError, "ERROR:    Exception in ASGI application");
  const cause = "psycopg.OperationalError: server closed the connection unexpectedly";
  appendFileSync(file, `${cause}\nThe above exception was the direct cause of the following exception:\n`);
  assert.equal(log.firstError, cause);
  log.clearError();
  appendFileSync(file, `[7073] [Fri 18:55:11] PDOException: no connection in /srv${"/folder".repeat(25)}\n`);
  assert.equal(log.firstError, "PDOException: no connection in ...");
});
