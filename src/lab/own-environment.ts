/** The environment of a lab's processes. */

/** Called before the first file and process of a lab. */
export function prepareEnvironment(): void {
  forgetPostgresVariables();
  reachRegionsDirectly();
  // With a umask of 077, as on hardened hosts, PostgreSQL's user could not enter directories that root
  // creates.
  process.umask(0o022);
}

/** Removes PGHOST, PGSSLMODE and the like. They are for other databases, and clients in the lab would follow them. */
export function forgetPostgresVariables(environment: NodeJS.ProcessEnv = process.env): void {
  for (const name of Object.keys(environment)) if (/^PG[A-Z]+$/.test(name)) delete environment[name];
}

/** The regions have loopback addresses, and a proxy of the user would look for them on its own host. */
export function reachRegionsDirectly(environment: NodeJS.ProcessEnv = process.env): void {
  const direct = environment.no_proxy ?? environment.NO_PROXY;
  environment.no_proxy = direct ? `${direct},127.0.0.0/8` : "127.0.0.0/8";
}
