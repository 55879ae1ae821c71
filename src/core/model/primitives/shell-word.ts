/** Quotes a word of a command that an operator pastes into a POSIX shell. */
export function shellWord(text: string): string {
  return /^[\w./][\w./:=@%+,-]*$/.test(text) ? text : shellQuoted(text);
}

/** Like `shellWord`, but also quotes a word that needs no quotes. */
export function shellQuoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}
