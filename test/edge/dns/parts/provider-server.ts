/** A local HTTP server that stands in for a DNS provider, and can delay a change. */
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

export interface Received {
  readonly method: string;
  readonly url: URL;
  readonly authorization: string;
  readonly body: string;
}

export interface Reply {
  readonly status: number;
  readonly body: string;
}

export interface ProviderServer extends AsyncDisposable {
  readonly url: string;
  /** Such as `www.example.com A 192.0.2.1`, sorted. */
  records(): readonly string[];
  /** The records of one name after each step. */
  seen(name: string): readonly string[];
  /** Holds the next change, which is validated when it is released. */
  hold(): { readonly arrived: Promise<void>; release(): void };
  readonly refusals: readonly string[];
}

/** A DNS provider's records and responses. */
export interface ProviderModel {
  answer(request: Received): Reply;
  records(): readonly string[];
  /** The records after each step that name servers may see. */
  readonly steps: readonly (readonly string[])[];
}

export async function startProvider(model: ProviderModel): Promise<ProviderServer> {
  const refusals: string[] = [];
  let held: {
    readonly arrived: PromiseWithResolvers<void>;
    readonly released: PromiseWithResolvers<void>;
  } | null = null;
  const answer = async (request: IncomingMessage): Promise<Reply> => {
    const { method = "", headers } = request;
    const url = new URL(request.url ?? "", "http://provider");
    const body = await text(request);
    if (method === "POST" && held) {
      const { arrived, released } = held;
      held = null;
      arrived.resolve();
      await released.promise;
    }
    const reply = model.answer({ method, url, authorization: headers.authorization ?? "", body });
    if (reply.status !== 200) refusals.push(reply.body);
    return reply;
  };
  const server = createServer((request, response) => {
    answer(request).then(
      ({ status, body }) => response.writeHead(status).end(body),
      (error: Error) => response.writeHead(500).end(error.message),
    );
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    refusals,
    records: () => model.records(),
    seen: (name) => model.steps.map((step) => addressesOf(step, name)),
    hold: () => {
      const [arrived, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      held = { arrived, released };
      return { arrived: arrived.promise, release: () => released.resolve() };
    },
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

export function addressesOf(records: readonly string[], name: string): string {
  return records
    .map((record) => record.split(" "))
    .filter(([owner, type]) => owner === name && (type === "A" || type === "AAAA"))
    .map(([, , address]) => address)
    .join();
}
