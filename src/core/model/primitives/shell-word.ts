/** Quotes a word of a command that an operator pastes into a POSIX shell. */
export function shellWord(text: string): string {
  return /^[\w./][\w./:=@%+,-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
