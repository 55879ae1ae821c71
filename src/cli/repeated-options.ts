/** Refuses an option that is given twice where the second value would replace the first. */
import { isDeepStrictEqual } from "node:util";
import type { Command, Option } from "commander";
import { exit } from "./exit.ts";

/** For the command and all below it. The same value twice is accepted. */
export function refuseDroppedOptions(command: Command): void {
  for (const option of command.options.filter((one) => (one.required || one.optional) && !one.variadic)) {
    const given = new Set<string>();
    // Commander's own listener was added first, and has stored the value by now.
    command.on(`option:${option.name()}`, (text: string) => {
      const isNew = !given.has(text);
      given.add(text);
      const stored: unknown = command.getOptionValue(option.attributeName());
      // A parser of `name=value` pairs replaces the value of a name that comes again.
      const isKept = keepsEarlier(option, text, stored) && Object.keys(stored ?? {}).length >= given.size;
      if (isNew && given.size > 1 && !isKept)
        command.error(
          `error: option '${option.flags}' was given again as '${text}', which would replace an earlier value; nothing was done`,
          { exitCode: exit.usage },
        );
    });
  }
  for (const below of command.commands) refuseDroppedOptions(below);
}

/** Whether the option's parser collects values. It is observed, so that no new option can forget to declare it. */
function keepsEarlier({ parseArg, defaultValue }: Option, text: string, stored: unknown): boolean {
  return typeof stored === "object" && !isDeepStrictEqual(stored, parseArg?.(text, defaultValue));
}
