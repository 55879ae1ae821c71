/** Privileged SQL has one way to connect (`client.ts`) and one way to quote (`quote.ts`). This file scans the source for others. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { quoteBody, quoteIdentifier, quoteText } from "../../../../src/adapters/postgres/server/quote.ts";

const source = join(import.meta.dirname, "../../../../src");
const postgres = "adapters/postgres/";

/** These connect as the application, or inside a client's own session. */
const unprivileged = /^(lab|sim|sdk|edge)\//;

interface Rule {
  readonly pattern: RegExp;
  /** Where the rule applies. */
  readonly folder: string;
  readonly except: readonly string[];
  readonly examples: readonly string[];
}

const rules: Readonly<Record<string, Rule>> = {
  "only privilegedClient opens connections": {
    pattern:
      /^import (?!type )(pg\b|\* as |\{[^}]*(?<!type )\b(Client|Pool)\b[^}]*\})[^;]*from "pg"|\("pg"\)/m,
    folder: "",
    except: ["server/client.ts"],
    examples: [
      'import { Client, type ClientConfig } from "pg";',
      'import pg from "pg";',
      'await import("pg")',
    ],
  },
  "only quoteBody writes dollar quotes": {
    pattern: /(?<![\w$])\$[a-z_]+\$(?!\{)|\b(do|as)\s+\$[a-z_]*\$/i,
    folder: postgres,
    except: ["server/quote.ts"],
    examples: ["do $$ begin", "as\n $holdfast$ select 1", "end $do$;"],
  },
  "only quote.ts doubles quotes": {
    pattern: /replace(All)?\([^)]*, ("''"|'""')\)|escape(Identifier|Literal)/,
    folder: postgres,
    // These also write configuration files, which have another syntax.
    except: ["server/quote.ts", "server/settings/settings.ts", "adopt/hba.ts"],
    examples: [`text.replaceAll("'", "''")`, `name.replace(/"/g, '""')`, "client.escapeLiteral(text)"],
  },
  "no search path has a schema of users": {
    pattern:
      /search_path"?\s*(=|:|\bto\b)\s*["']?(?!["'\s]|pg_catalog(?!\s*,)|pg_catalog,\s?pg_temp(?!\s*,))/,
    folder: postgres,
    // The read-only role of plan queries; the default for an operator's own psql; code that runs as a table's owner.
    except: [
      "server/checks/user-query.ts",
      "server/initialize.ts",
      "active-active/privileges.ts",
      "active-active/alterations.ts",
    ],
    examples: ['search_path: "public"', "set search_path = pg_catalog, public", "-c search_path=public"],
  },
  "the table holdfast.epoch is used only after its schema's owner was checked": {
    pattern: /^(?![\s\S]*requireHoldfastSchema)[\s\S]*\b(from|into|update) holdfast\.epoch/,
    folder: postgres,
    except: [],
    examples: ["delete from holdfast.epoch"],
  },
  "every security definer function fixes its search path": {
    pattern: /security definer(?!\s+set search_path)/,
    folder: postgres,
    except: [],
    examples: ["language sql security definer as"],
  },
};

const files = readdirSync(source, { recursive: true, encoding: "utf8" })
  .filter((file) => file.endsWith(".ts") && !unprivileged.test(file))
  .map((file) => ({
    file,
    code: readFileSync(join(source, file), "utf8").replace(/^\s*(\/\/|\/?\*).*$/gm, ""),
  }));

for (const [name, { pattern, folder, except, examples }] of Object.entries(rules))
  test(name, () => {
    for (const example of examples) assert.match(example, pattern);
    const checked = files.filter(
      ({ file }) => file.startsWith(folder) && !except.includes(file.slice(postgres.length)),
    );
    assert.ok(checked.length > 50);
    assert.deepEqual(
      checked.flatMap(
        ({ file, code }) =>
          pattern
            .exec(code)
            ?.slice(0, 1)
            .map((text) => `${file}: ${text}`) ?? [],
      ),
      [],
    );
  });

test("the dollar-quote tag occurs nowhere in the quoted text, even when quotes are nested", () => {
  for (const body of ["a$holdfast$b", "ends in $holdfast", "$holdfast$ $holdfast1$", quoteBody("inner")]) {
    const quoted = quoteBody(body);
    const tag = /^\$\w+\$/.exec(quoted)?.[0] ?? "";
    assert.equal(quoted.slice(tag.length, quoted.indexOf(tag, tag.length)), body);
  }
});

test("a NUL byte is refused, since the server would see only the text before it", () => {
  for (const quote of [quoteIdentifier, quoteText, quoteBody]) assert.throws(() => quote("a\0b"), RangeError);
});
