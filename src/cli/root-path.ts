/**
 * Adds the sbin directories to PATH. `su` keeps the user's PATH, which on Debian lacks useradd and dpkg's
 * helpers.
 */

const sbinDirectories = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

/** Appends the missing directories. */
export function withRootPrograms(path: string): string {
  const given = path.split(":").filter((directory) => directory !== "");
  return [...given, ...sbinDirectories.filter((directory) => !given.includes(directory))].join(":");
}
