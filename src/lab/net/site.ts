/** A place with its own network, and the way to start a process there. */

/** A region, or the place of the clients. */
export interface NetworkSite {
  readonly name: string;
  readonly namespace: string;
  readonly address: string;
  /** Command prefix that runs a command there. `nsenter` replaces itself by the command, so signals reach its process id. */
  readonly prefix: readonly string[];
}
