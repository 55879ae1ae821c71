/** Removes secrets and data values from log records before they leave the host. Local logs keep them. */

export const redacted = "REDACTED";

const secretName = "password|passphrase|secret|token|cookie|authorization|api[_-]?key";
const secretField = new RegExp(`(?:${secretName})s?$`, "i");

const secretPatterns: readonly (readonly [RegExp, string])[] = [
  [/(:\/\/)[^\s/?#]*@/g, `$1${redacted}@`],
  [/(:\/\/[^\s?#"]{1,2000}\?)[^\s"]+/g, `$1${redacted}`],
  [/\b(Bearer|Basic) [\w.~+/=-]{8,}/g, `$1 ${redacted}`],
  [/\b((?:set-)?cookie: ).*/gi, `$1${redacted}`],
  [
    new RegExp(
      `((?:${secretName})(?:\\s?=\\s?|":\\s?))(?:'(?:[^'\\\\]|\\\\.)*'|"(?:[^"\\\\]|\\\\.)*"|\\S+)`,
      "gi",
    ),
    `$1${redacted}`,
  ],
  [/\b(password\s+)(?:E?'|\$\w*\$).*/gis, `$1${redacted}`],
];

/**
 * How PostgreSQL's messages, which agents and edges quote, introduce a value. A value may contain quotes, so the rest of the text goes
 * too. Holdfast's own messages quote a command in this way.
 */
const sqlValue =
  /(: (?="(?!holdfast ))|\)=(?=\()|Failing row contains |at or near (?=")|[Pp]arameters?:? (?=\$\d)).*/s;

export function isSecretField(name: string): boolean {
  return secretField.test(name);
}

export function withoutSecrets(text: string): string {
  return secretPatterns.reduce((rest, [pattern, replacement]) => rest.replace(pattern, replacement), text);
}

export function withoutSqlValues(text: string): string {
  return text.replace(sqlValue, `$1${redacted}`);
}
