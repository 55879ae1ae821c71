/** An agent's API with fake handlers, which also serves the console. Its token is `a-test`. */
import { systemClock } from "../../src/adapters/system/clock.ts";
import { type Api, createApi } from "../../src/agent/api/api.ts";
import { createConsole } from "../../src/agent/api/console.ts";
import type { ApiHandlers } from "../../src/agent/api/handlers.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { fakeHandlers } from "../agent/api/fake-handlers.ts";
import { told } from "./told.ts";

export function fakeAgent(handlers: Partial<ApiHandlers>): Api {
  return createApi({
    clock: systemClock,
    token: "a-test",
    logger: () => undefined,
    otherwise: createConsole(),
    handlers: fakeHandlers(handlers),
  });
}

/** An event stream that sends one status, and stays open. */
export function oneStatus(status: () => StatusView): ApiHandlers["events"] {
  return async function* (signal) {
    yield { id: "1", kind: "status", data: told(status()) };
    await new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));
  };
}
