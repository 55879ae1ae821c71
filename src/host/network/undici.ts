/** The parts of undici that processes need all the time. The whole package also has `fetch`, caches and mocks, and 2 MB more of an agent's heap. */
import type * as Undici from "undici";
import api from "undici/lib/api/index.js";
import connect from "undici/lib/core/connect.js";
import AgentModule from "undici/lib/dispatcher/agent.js";
import DispatcherModule from "undici/lib/dispatcher/dispatcher.js";
import PoolModule from "undici/lib/dispatcher/pool.js";
import ProxyAgentModule from "undici/lib/dispatcher/proxy-agent.js";

const Dispatcher = DispatcherModule as typeof Undici.Dispatcher;
// As the package does it.
Object.assign(Dispatcher.prototype, api);

/** With HTTP/2, parallel uploads would share one connection, and a request that timed out would leave its dead connection in use. */
const http1 = { allowH2: false };

export class Agent extends (AgentModule as typeof Undici.Agent) {
  constructor(options: Undici.Agent.Options) {
    super({ ...options, ...http1 });
  }
}

export class Pool extends (PoolModule as typeof Undici.Pool) {
  constructor(origin: string, options: Undici.Pool.Options) {
    super(origin, { ...options, ...http1 });
  }
}

export class ProxyAgent extends (ProxyAgentModule as typeof Undici.ProxyAgent) {
  constructor(options: Undici.ProxyAgent.Options) {
    super({ ...options, ...http1 });
  }
}

const connectorOf = connect as typeof Undici.buildConnector;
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
