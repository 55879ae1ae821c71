/** An error in the configuration of an edge, or in a file that it references. The message gives the location. */
export class ConfigError extends Error {
  override readonly name = "ConfigError";
  readonly code = "HOLDFAST_EDGE_CONFIG";
}
