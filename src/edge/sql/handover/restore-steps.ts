/** The requests that give a new session the state of an old one, and the check of each response. */
import type { PreparedStatement } from "../../../core/sql/move.ts";
import { errorIn, int32, lengthPrefixed, type Message, message } from "../../../host/postgres-messages.ts";
import type { StateToRestore } from "../continuity/session-state.ts";
import { typesAt } from "../continuity/wire.ts";
import { internalName } from "../protocol/message-splitter.ts";
import { placeholderFor } from "../protocol/stale-statement.ts";
import { effectsOf } from "../text/effects.ts";
import { isPlainName } from "../text/tokens.ts";
import type { Expectation, Expectations } from "./prepared-statements.ts";

/** Without `expected`, nothing is known about the prepared statements but their texts. */
export type ExpectedState = StateToRestore & { readonly expected?: Expectations };

export interface RestoreStep {
  /** The messages of the request, without the final Sync. */
  readonly messages: readonly Buffer[];
  check(response: readonly Message[]): StepResult;
}

type StepResult =
  | { readonly kind: "done" }
  | { readonly kind: "follow-up"; readonly step: RestoreStep }
  | { readonly kind: "failed"; readonly because: string };

const done: StepResult = { kind: "done" };
const textType = 25;
const bind = message("B", "\0\0", 0, 0, 0);
const execute = message("E", "\0", int32(0));
const noExpectation: Expectation = {
  parameters: null,
  columns: null,
  mayChangeMeaning: false,
  hadOtherSearchPath: false,
};
/** SQLSTATE classes with which PostgreSQL rejects a statement after a schema change. */
const invalidStatement = ["42", "3F", "22", "0A"];
/** Without one of these keywords, no result column comes from a table. */
const tableWords = ["from", "table", "returning"];

export function restoreSteps(state: ExpectedState): readonly RestoreStep[] {
  const { settings, defaults = [], statements, unnamed, commands = "", expected } = state;
  // No setting affects the edge's own statements.
  const expectationOf = (name: string, text: string) =>
    expected === undefined || name.startsWith(internalName) ? noExpectation : expected.of(name, text);
  return [
    // A failure of this step is harmless: the role may not call `set_config`, and the setting then is as in any new session.
    ...unreportedSettings(state).map((name) => ({ messages: defineCustomSetting(name), check: () => done })),
    requiredStep(
      ...settings.flatMap((setting) => setConfig(setting, false)),
      ...defaults.flatMap((setting) => setConfig(setting, true)),
      Buffer.from(commands, "latin1"),
    ),
    ...statements.map((one) =>
      one.name === "" ? runCommand(one, expectationOf) : prepare(one, expectationOf(one.name, one.text)),
    ),
    ...(expected?.interrupted ?? []).map(compareOnly),
    // The empty statement keeps `pg_stat_activity` from showing the last setting as the client's query.
    unnamed === null
      ? requiredStep(parse({ name: "", text: "", types: [] }), close(""))
      : prepare(unnamed, expectationOf("", unnamed.text)),
  ];
}

/** Custom settings that the edge has seen the session set, and that the gate's report lacks. */
export function unreportedSettings({ settings, expected }: ExpectedState): readonly string[] {
  return expected?.customSettings.filter((name) => !settings.some(([reported]) => reported === name)) ?? [];
}

function defineCustomSetting(name: string): readonly Buffer[] {
  return [
    parse({ name: "", text: `select pg_catalog.set_config('${name}', null, true)`, types: [] }),
    bind,
    execute,
  ];
}

function requiredStep(...messages: readonly Buffer[]): RestoreStep {
  return {
    messages,
    check: (response) => {
      const error = errorOf(response);
      return error === null ? done : failed(error.message);
    },
  };
}

/** Parameter types that PostgreSQL has inferred stay fixed, so they are declared this time. */
function prepare(statement: PreparedStatement, expectation: Expectation): RestoreStep {
  const typed = { ...statement, types: expectation.parameters ?? statement.types };
  return verifiedStep([parse(typed)], typed, expectation);
}

/** Builds the step that repeats a PREPARE or LISTEN command. */
function runCommand(command: PreparedStatement, expectationOf: Expectations["of"]): RestoreStep {
  const { text, parameterTypes: parameters } = command;
  const messages = [parse(command), bind, execute];
  const { commands, identifiers } = effectsOf(text);
  const name = commands[0]?.name;
  if (name === undefined) return requiredStep(...messages);
  const expectation = { ...expectationOf(name, text), parameters: parameters ?? null };
  const step = verifiedStep(messages, { name, text, types: parameters ?? [] }, expectation);
  if (expectation.columns !== null || !tableWords.some((word) => identifiers.has(word))) return step;
  // PREPARED-1. Only an EXECUTE shows the columns that PREPARE has fixed, and a migration may have changed them since.
  return {
    messages: step.messages,
    check: (response) =>
      response.some(({ type }) => type === "T")
        ? failed(`the columns of the statement "${name}" are unknown, because it was never executed`)
        : step.check(response),
  };
}

/** PREPARED-1. Drivers keep many statements that they never use again, so a stale one gets a placeholder, and the session continues. */
function verifiedStep(
  messages: readonly Buffer[],
  statement: PreparedStatement,
  expectation: Expectation,
): RestoreStep {
  const { name } = statement;
  const { mayChangeMeaning, hadOtherSearchPath } = expectation;
  return {
    messages: [...messages, describe(name)],
    check: (response) => {
      const error = errorOf(response);
      if (error !== null && !invalidStatement.includes(error.code.slice(0, 2))) return failed(error.message);
      if (error === null && !mayChangeMeaning && hasSameShape(response, expectation)) return done;
      // The old session could still run the statement, and some drivers never prepare a named statement again.
      if (name !== "" && (mayChangeMeaning || hadOtherSearchPath))
        return failed(`the statement "${name}" was prepared under other settings`);
      return { kind: "follow-up", step: requiredStep(close(name), parse(placeholderFor(statement))) };
    },
  };
}

/**
 * Checks the types of a statement from an interrupted transaction. An error is accepted, because the statement may depend on a SET
 * LOCAL, and succeed in the replay.
 */
function compareOnly(statement: PreparedStatement & Expectation): RestoreStep {
  return {
    messages: [parse({ ...statement, name: internalName }), describe(internalName), close(internalName)],
    check: (response) =>
      errorOf(response) !== null || (!statement.mayChangeMeaning && hasSameShape(response, statement))
        ? done
        : failed(`the prepared statement "${statement.name}" is not the same in a new session`),
  };
}

function hasSameShape(response: readonly Message[], { parameters, columns }: Expectation): boolean {
  const bodyOf = (wanted: string) =>
    response.find(({ type }) => type === wanted)?.body.toString("latin1") ?? "";
  if (parameters !== null && parameters.join() !== typesAt(bodyOf("t"), 0).join()) return false;
  return columns === null || namesAndTypes(columns) === namesAndTypes(bodyOf("T"));
}

/**
 * Extracts the column names and types from a RowDescription. Each name is followed by the table (4 bytes), column (2),
 * type (4), size (2), modifier (4) and format (2).
 */
function namesAndTypes(body: string): string {
  let shape = "";
  for (let at = 2, end = body.indexOf("\0", at); 0 <= end; at = end + 19, end = body.indexOf("\0", at))
    shape += body.slice(at, end + 1) + body.slice(end + 7, end + 17);
  return shape;
}

/** The name and simple values are constants, so that the next gate sees them. Other values are parameters, which need no escapes. */
function setConfig([name, value]: readonly [string, string], onlyIfDifferent: boolean): readonly Buffer[] {
  const values = isPlainName(value) ? [] : [lengthPrefixed(value)];
  const written = values.length === 0 ? `'${value}'` : "$1";
  const condition = onlyIfDifferent
    ? ` where pg_catalog.current_setting('${name}') operator(pg_catalog.<>) ${written}`
    : "";
  const text = `select pg_catalog.set_config('${name}', ${written}, false)${condition}`;
  return [
    parse({ name: "", text, types: values.map(() => textType) }),
    message("B", "\0\0", 0, values.length, ...values, 0),
    execute,
  ];
}

function parse({ name, text, types }: PreparedStatement): Buffer {
  return message("P", `${name}\0${text}\0`, types.length, Buffer.concat(types.map(int32)));
}

const describe = (name: string): Buffer => message("D", `S${name}\0`);
const close = (name: string): Buffer => message("C", `S${name}\0`);
const failed = (because: string): StepResult => ({ kind: "failed", because });

function errorOf(response: readonly Message[]): ReturnType<typeof errorIn> | null {
  const error = response.find(({ type }) => type === "E");
  return error === undefined ? null : errorIn(error.body);
}
