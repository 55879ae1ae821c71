/** The parts of undici that processes need all the time. The whole package also has `fetch`, caches and mocks, and 2 MB more of an agent's heap. */
import { createRequire } from "node:module";
import type * as Undici from "undici";

const load = createRequire(import.meta.url);

const Dispatcher = load("undici/lib/dispatcher/dispatcher.js") as typeof Undici.Dispatcher;
// As the package does it.
Object.assign(Dispatcher.prototype, load("undici/lib/api/index.js"));

/** With HTTP/2, parallel uploads would share one connection, and a request that timed out would leave its dead connection in use. */
const http1 = { allowH2: false };

export class Agent extends (load("undici/lib/dispatcher/agent.js") as typeof Undici.Agent) {
  constructor(options: Undici.Agent.Options) {
    super({ ...options, ...http1 });
  }
}

export class Pool extends (load("undici/lib/dispatcher/pool.js") as typeof Undici.Pool) {
  constructor(origin: string, options: Undici.Pool.Options) {
    super(origin, { ...options, ...http1 });
  }
}

export class ProxyAgent extends (load("undici/lib/dispatcher/proxy-agent.js") as typeof Undici.ProxyAgent) {
  constructor(options: Undici.ProxyAgent.Options) {
    super({ ...options, ...http1 });
  }
}

const connectorOf = load("undici/lib/core/connect.js") as typeof Undici.buildConnector;
export const buildConnector: typeof connectorOf = (options) => connectorOf({ ...options, ...http1 });

export function request(
  target: string | URL,
  {
    dispatcher,
    ...options
  }: Omit<Undici.Dispatcher.RequestOptions, "origin" | "path" | "method"> & {
    readonly method?: string;
    readonly dispatcher: Undici.Dispatcher;
  },
): Promise<Undici.Dispatcher.ResponseData> {
  const { origin, pathname, search } = new URL(target);
  return dispatcher.request({ method: "GET", ...options, origin, path: `${pathname}${search}` });
}
