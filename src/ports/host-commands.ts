/** Port to the commands that a host allows by name. Only a file on that host has their command lines. */

export interface CommandOutcome {
  readonly kind: "done" | "failed";
  readonly because: string;
  /** The start of its standard output, if it wrote any. */
  readonly output?: string;
}

export interface HostCommands {
  /** Returns the reason why this host refuses the command, or "" if it is allowed. */
  whyNotAllowed(name: string): string;
  /**
   * Resolves when the command exits. Aborting the signal kills its processes. `variables` are added to its
   * environment: `key` becomes HOLDFAST_KEY.
   */
  run(
    name: string,
    variables: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<CommandOutcome>;
}
