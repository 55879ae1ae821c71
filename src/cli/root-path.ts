/**
 * Adds the sbin directories to PATH. `su` keeps the user's PATH, which on Debian lacks useradd and dpkg's
 * helpers.
 */

const folders = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

/** Appends the missing directories. */
export function withRootPrograms(path: string): string {
  const given = path.split(":").filter((folder) => folder !== "");
  return [...given, ...folders.filter((folder) => !given.includes(folder))].join(":");
}
