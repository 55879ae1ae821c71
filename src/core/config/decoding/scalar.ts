/** Decodes a single word by its shape, or reports what was found and what would be valid. */

import { formatDuration } from "../../model/primitives/describe.ts";
import type { Referable, ScalarShape, Shape } from "./shape.ts";
import { nearest } from "./similar-word.ts";
import { candidatesFor } from "./suggestions.ts";
import { parseAddress, parseDuration, parseOrigin, parseShare, probePattern } from "./units.ts";

/** Names that references may use. A kind is absent if some of its names are unreadable; then no reference to it is reported as unknown. */
export type Names = Readonly<Partial<Record<Referable, readonly string[]>>>;

export type ScalarOutcome =
  | { readonly kind: "fits"; readonly value: string | number | boolean | object }
  | { readonly kind: "misfits"; readonly message: string; readonly hint: string };

/** RFC 1123: names become parts of host names, of file names and of keys in the store. */
export const namePattern = "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$";

/** `value`: the result of YAML for `source`. */
export function readScalar(shape: ScalarShape, value: unknown, source: string, names: Names): ScalarOutcome {
  // Templates of other tools put their values in quotes.
  const outcome = read(shape, typeof value === "string" ? yamlValue(shape, value) : value, source, names);
  if (outcome.kind === "misfits" && variable.test(source)) return { ...outcome, hint: variableHint };
  if (outcome.kind === "fits" || outcome.hint !== describeValid(shape)) return outcome;
  const meant = candidatesFor(shape, source).find(
    (word) => read(shape, yamlValue(shape, word), word, names).kind === "fits",
  );
  if (meant === undefined) return outcome;
  return {
    ...outcome,
    hint: shape.kind === "boolean" ? `write ${meant}` : `write ${meant}: ${outcome.hint}`,
  };
}

/** Matches the variable syntax of shells, Ansible, Helm and Terraform. */
export const variable = /\$\{\w+[^}]*\}|\{\{.*\}\}/;
export const variableHint =
  "Holdfast does not expand variables: let your template tool, or envsubst, write the file first";

/** The value as YAML reads it without quotes, for shapes that are not text. */
function yamlValue({ kind }: ScalarShape, word: string): unknown {
  if (kind === "boolean") return word === "true" ? true : word === "false" ? false : word;
  const isNumber = kind === "integer" || kind === "number" || kind === "count";
  return isNumber && /^-?\d+(\.\d+)?$/.test(word) ? Number(word) : word;
}

function read(shape: ScalarShape, value: unknown, source: string, names: Names): ScalarOutcome {
  const misfit = (hint = describeValid(shape)): ScalarOutcome => ({
    kind: "misfits",
    message: `found ${describeScalar(value)}`,
    hint,
  });
  const outcome = <T extends string | number | object>(parsed: T | null, hint?: string): ScalarOutcome =>
    parsed === null ? misfit(hint) : { kind: "fits", value: parsed };

  switch (shape.kind) {
    case "boolean":
      return typeof value === "boolean" ? { kind: "fits", value } : misfit();
    case "value":
      if (typeof value === "string") return { kind: "fits", value };
      return outcome(typeof value === "number" || typeof value === "boolean" ? source : null);
    case "count":
      if (value === shape.or) return { kind: "fits", value: shape.or };
      return outcome(
        Number.isInteger(value) && shape.min <= Number(value) && Number(value) <= shape.max
          ? Number(value)
          : null,
      );
    case "integer":
    case "number": {
      const expected =
        typeof value === "number" &&
        Number.isFinite(value) &&
        shape.min <= value &&
        value <= shape.max &&
        (shape.kind === "number" || Number.isInteger(value));
      return outcome(expected ? value + 0 : null);
    }
    case "share":
      return outcome(
        typeof value === "number" || typeof value === "string" ? parseShare(source) : null,
        typeof value === "number" && 1 < value && value <= 100
          ? `write ${source}% for a percentage`
          : undefined,
      );
    case "duration": {
      const ms = typeof value === "string" || value === 0 ? parseDuration(String(value)) : null;
      if (ms === null && typeof value === "number") {
        return misfit(`a duration needs a unit: ${source}ms, ${source}s, ${source}m or ${source}h`);
      }
      return outcome(ms !== null && shape.minMs <= ms && ms <= shape.maxMs ? ms : null);
    }
    default:
      break;
  }
  if (typeof value !== "string") {
    const quoted = typeof value === "number" || typeof value === "boolean";
    return misfit(
      quoted ? `${describeValid(shape)}; text that looks like a ${typeof value} needs quotes` : undefined,
    );
  }
  switch (shape.kind) {
    case "name":
      return outcome(new RegExp(namePattern).test(value) ? value : null);
    case "reference": {
      const known = names[shape.to];
      if (known === undefined || known.includes(value)) return { kind: "fits", value };
      const label = shape.to === "Jurisdiction" ? "jurisdiction" : shape.to;
      return {
        kind: "misfits",
        message: `unknown ${label} ${quote(value)}`,
        hint: suggestNames(value, known, label),
      };
    }
    case "choice":
      if (shape.values.includes(value)) return { kind: "fits", value };
      return misfit(suggestNames(value, shape.values, "value"));
    case "text":
      return outcome(shape.pattern === undefined || new RegExp(shape.pattern).test(value) ? value : null);
    case "address":
      return outcome(parseAddress(value));
    case "origin": {
      if (shape.isProbe && /^(tcp|tls|dns):/.test(value)) {
        const isValid = new RegExp(probePattern).test(value) && parseOrigin(`http${value.slice(3)}`) !== null;
        return outcome(isValid ? value : null, "write tcp://HOST:PORT, tls://HOST:PORT or dns://NAME");
      }
      // Browsers add a slash at the end.
      if (/[^/]\/$/.test(value) && parseOrigin(value.slice(0, -1)))
        return read(shape, value.slice(0, -1), source, names);
      const withoutPath = value.replace(/^(https?:\/\/[^/]+)\/.*$/, "$1");
      const hint = parseOrigin(withoutPath) ? `remove the path: ${withoutPath}` : undefined;
      return outcome(parseOrigin(value) === null ? null : value, hint);
    }
    case "path":
      // PostgreSQL and SQLite take paths as C strings.
      return outcome(value !== "" && !value.includes("\0") ? value : null);
    default:
      return shape satisfies never;
  }
}

/** `did you mean "eu-west"?` if a name is similar, and the existing names. */
export function suggestNames(word: string, known: readonly string[], label: string): string {
  if (known.length === 0) return `the file has no ${label} yet`;
  const near = nearest(word, known);
  const shown = known.length <= 12 ? known.join(", ") : `${known.slice(0, 12).join(", ")}, ...`;
  return near === null ? `choose from ${shown}` : `did you mean ${quote(near)}? Choose from ${shown}`;
}

/** Describes valid values for users. */
export function describeValid(shape: ScalarShape): string {
  switch (shape.kind) {
    case "value":
      return `expected a value, such as ${shape.example}`;
    case "name":
      return "a name is lower-case letters, digits and hyphens, 63 at most, such as eu-west";
    case "reference":
      return `expected the name of a ${shape.to}`;
    case "text":
      return `expected ${shape.expected}, such as ${shape.example}`;
    case "choice":
      return shape.values.length === 1
        ? `write ${shape.values[0]}`
        : `write one of ${shape.values.join(", ")}`;
    case "integer":
      return `expected a whole number from ${shape.min} to ${shape.max}`;
    case "count":
      return `expected a whole number from ${shape.min} to ${shape.max}, or ${shape.or}`;
    case "number":
      return `expected a number from ${shape.min} to ${shape.max}`;
    case "boolean":
      return "write true or false";
    case "duration":
      return `expected a duration from ${formatDuration(shape.minMs)} to ${formatDuration(shape.maxMs)}, such as ${shape.example}`;
    case "share":
      return `expected a share from 0 to 1 or a percentage, such as ${shape.example}`;
    case "address":
      return `expected host:port with a port from 1 to 65535, such as ${shape.example}`;
    case "origin":
      return `expected scheme, host and port, such as ${shape.example}`;
    case "path":
      return `expected a path, relative to the file or absolute, such as ${shape.example}`;
    default:
      return shape satisfies never;
  }
}

/** An example value for "add this line", or null if there is none that users could copy. */
export function example(shape: Shape): string | null {
  switch (shape.kind) {
    case "name":
      return "eu-west";
    case "text":
    case "value":
    case "count":
    case "integer":
    case "number":
    case "duration":
    case "share":
    case "address":
    case "origin":
    case "path":
      return String(shape.example);
    case "boolean":
      return "true";
    case "choice":
      return shape.values[0] ?? null;
    default:
      return null;
  }
}

function describeScalar(value: unknown): string {
  return typeof value === "string" ? quote(value) : `the ${typeof value} ${String(value)}`;
}

/** Quotes a text of limited length, with control characters escaped. */
export function quote(text: string): string {
  return JSON.stringify(text.length <= 80 ? text : `${text.slice(0, 77)}...`).replace(
    /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu,
    (found) => `\\u${found.codePointAt(0)!.toString(16).padStart(4, "0")}`,
  );
}
