/** What commands have in common that start, follow or cancel an operation. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import { cancelCommand, describeOperation, type Operation } from "../core/model/operations/operation.ts";
import { splitKey } from "../core/model/record.ts";
import { regionOfScope } from "../core/model/scope.ts";
import type { StatusView } from "../core/model/status.ts";
import { userName } from "../host/accounts.ts";
import { digest } from "../host/digest.ts";
import { type Connection, nullWhilePending } from "./connect.ts";
import { exit, fail, reportError } from "./exit.ts";
import { print, progress } from "./output/print.ts";

/** Adds `--wait`. Add it after `--no-wait`, whose default it must keep. */
export function withQueueOption(command: Command): Command {
  // Commander sets no default if a command has both forms.
  if (command.options.some(({ long }) => long === "--no-wait"))
    command.setOptionValueWithSource("wait", true, "default");
  return command
    .option("--wait", "if another operation is in the way, wait until it has finished")
    .hook("preAction", (_, action) => {
      const isGiven = action.getOptionValueSource("wait") === "cli" && action.getOptionValue("wait") === true;
      action.setOptionValue("queues", isGiven);
    });
}

/** Until the result is disposed, Ctrl-C prints `text` and exits. */
export function onInterrupt(text: string): Disposable {
  const listener = () => {
    reportError(`\n${text}`, exit.interrupted);
    process.exit();
  };
  process.once("SIGINT", listener);
  return { [Symbol.dispose]: () => void process.off("SIGINT", listener) };
}

/** For `onInterrupt`. `records` are those of the operations that continue, such as `request/ID`. */
export function continuationText(what: string, ...records: readonly string[]): string {
  const commands = records.map((record) => cancelCommand({ id: digest(record).slice(0, 8) }));
  return `the agents continue the ${what}, and "holdfast operations" shows the progress. To stop it: ${commands.join("; ")}`;
}

/** One line for the status and for `holdfast operations`. */
export function operationLines({ operations = [], saidAt = Date.now() }: StatusView): readonly string[] {
  return operations.map((operation) => `${operation.id}  ${describeOperation(operation, saidAt)}`);
}

/** A restart stops after its current member, and an upgrade removes its copies first. */
const stopsWithinMs = 120_000;

/** Cancels the operation, waits until it has stopped, and reports what that has left behind. */
export async function cancel(connection: Connection, operation: Operation, why: string): Promise<void> {
  const { id, title, dataStores, places } = operation;
  const regions = [...new Set(places.map((place) => regionOfScope(splitKey(place)[0])))];
  const body = {
    ...(dataStores.length === 1 && { dataStore: dataStores[0] }),
    ...(regions.length === 1 && { region: regions[0] }),
    by: userName(),
    why,
  };
  await connection.ask((client) => client.cancelOperation(id, body));
  const report = progress();
  for (const until = performance.now() + stopsWithinMs; ; await sleep(200)) {
    const view = await nullWhilePending(connection.ask((client) => client.status()));
    const open = view?.operations?.find((one) => one.id === id);
    if (view && !open) return print(await resultOf(connection, operation, view));
    if (until < performance.now())
      fail(`the ${title} is cancelled, but has not stopped yet: see "holdfast operations"`, exit.unknown);
    report(open?.progress);
  }
}

/** Fails if the operation has passed its point of no return after all. */
async function resultOf(connection: Connection, operation: Operation, view: StatusView): Promise<string> {
  const { title, record, kind, places } = operation;
  const [prefix, name] = splitKey(record);
  const cancelled = `the ${title} is cancelled`;
  if (prefix === "request") {
    const { status, detail } = await connection.ask((client) => client.request(name));
    if (status === "succeeded") fail(`too late to cancel: the ${title} is done: ${detail}`, exit.refused);
    if (status === "unknown") fail(`the outcome of the ${title} is unknown: ${detail}`, exit.unknown);
    return `the ${title} has stopped: ${detail}`;
  }
  if (prefix === "upgrade") {
    const upgrade = (await connection.ask((client) => client.majorUpgrades())).find(({ id }) => id === name);
    if (upgrade?.failure === "") fail(`too late to cancel: the ${title} is done`, exit.refused);
  }
  if (prefix === "topology") return `${cancelled}, and the regions are returning to the previous topology`;
  const remaining = (view.operations ?? []).filter(
    (other) =>
      other.places.some((place) => places.includes(place)) ||
      (prefix === "run" && other.dataStores.some((store) => operation.dataStores.includes(store))),
  );
  const rest = operationLines({ ...view, operations: remaining }).map((line) => `\nstill open: ${line}`);
  if (prefix === "run") return `${cancelled}. Steps that have begun are not rolled back${rest.join("")}`;
  return `${cancelled}${kind === "maintenance" ? ", and the primaries stay where they are" : ""}${rest.join("")}`;
}
