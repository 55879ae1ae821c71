/** Flags that refuse a symbolic link, for files in directories that a less trusted process can write. */
import { constants } from "node:fs";

const { O_CREAT, O_NOFOLLOW, O_RDONLY, O_RDWR, O_TRUNC, O_WRONLY } = constants;

export const noFollow = {
  read: O_NOFOLLOW | O_RDONLY,
  update: O_NOFOLLOW | O_RDWR,
  create: O_NOFOLLOW | O_WRONLY | O_CREAT | O_TRUNC,
} as const;

/** Options of `readFile` and `readFileSync`. Both take numeric flags, although the types of the second omit that. */
export const textNoFollow = { encoding: "utf8", flag: noFollow.read as unknown as string } as const;
