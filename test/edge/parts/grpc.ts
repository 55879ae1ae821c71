/** A gRPC service with all four kinds of calls, and its client, both with `@grpc/grpc-js`. */
import * as grpc from "@grpc/grpc-js";

/** As the protobuf message `{ string text = 1; }`. */
function serialize(text: string): Buffer {
  const length: number[] = [];
  for (let rest = text.length; length.length === 0 || rest > 0; rest >>= 7)
    length.push((rest & 127) | (rest > 127 ? 128 : 0));
  return Buffer.concat([Buffer.from([0x0a, ...length]), Buffer.from(text, "latin1")]);
}

function deserialize(bytes: Buffer): string {
  return bytes.toString("latin1", bytes.findIndex((byte, at) => at > 0 && byte < 128) + 1);
}

function methodOf(path: string, requestStream = false, responseStream = false) {
  const requests = { requestSerialize: serialize, requestDeserialize: deserialize };
  return {
    path,
    requestStream,
    responseStream,
    ...requests,
    responseSerialize: serialize,
    responseDeserialize: deserialize,
  };
}

export interface Echo extends AsyncDisposable {
  readonly port: number;
  /** The text of each unary call, and `cancelled` for each call that its client gave up. */
  readonly seen: string[];
  isServing: boolean;
  /** Runs first in each unary call; a rejection becomes its status. */
  onUnary: (text: string, call: grpc.ServerUnaryCall<string, string>) => Promise<unknown>;
}

/** The text `fail N` gets status N, and `hang` no response. */
export async function startEcho(): Promise<Echo> {
  const server = new grpc.Server();
  const trailers = () => {
    const metadata = new grpc.Metadata();
    metadata.add("detail-bin", Buffer.from([0, 255]));
    metadata.add("note", "done");
    return metadata;
  };
  const failure = (text: string) =>
    text.startsWith("fail ")
      ? { code: Number(text.slice(5)), details: "nö 100%", metadata: trailers() }
      : null;
  const unary: grpc.handleUnaryCall<string, string> = (call, respond) => {
    const text = call.request;
    echo.seen.push(text);
    if (text === "hang") call.on("cancelled", () => echo.seen.push("cancelled"));
    else echo.onUnary(text, call).then(() => respond(failure(text), text, trailers()), respond);
  };
  const definition = {
    unary: methodOf("/test.Echo/Unary"),
    get: methodOf("/test.Echo/Get"),
    split: methodOf("/test.Echo/Split", false, true),
    join: methodOf("/test.Echo/Join", true),
    bidi: methodOf("/test.Echo/Bidi", true, true),
    check: {
      ...methodOf("/grpc.health.v1.Health/Check"),
      // grpc-js takes an empty string for a missing message.
      requestDeserialize: (bytes: Buffer) => bytes,
      responseSerialize: (status: number) => Buffer.from([0x08, status]),
    },
  };
  server.addService(definition, {
    unary,
    get: unary,
    split: (call: grpc.ServerWritableStream<string, string>) => {
      const words = call.request.split(",");
      for (const word of words) call.write(word);
      const error = failure(words.at(-1) ?? "");
      if (error) call.emit("error", error);
      else if (words.at(-1) !== "hang") call.end(trailers());
    },
    join: (call: grpc.ServerReadableStream<string, string>, respond: grpc.sendUnaryData<string>) => {
      const words: string[] = [];
      call.on("data", (word: string) => (failure(word) ? respond(failure(word)) : words.push(word)));
      call.on("end", () => respond(null, words.join(","), trailers()));
    },
    bidi: (call: grpc.ServerDuplexStream<string, string>) => {
      // The client waits for this before it sends anything.
      call.sendMetadata(new grpc.Metadata());
      call.on("data", (word: string) =>
        failure(word) ? call.emit("error", failure(word)) : call.write(word),
      );
      call.on("end", () => call.end(trailers()));
    },
    check: (_call: unknown, respond: grpc.sendUnaryData<number>) => respond(null, echo.isServing ? 1 : 2),
  });
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync("127.0.0.1:0", grpc.ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  const echo: Echo = {
    port,
    seen: [],
    isServing: true,
    onUnary: async () => undefined,
    [Symbol.asyncDispose]: async () => server.forceShutdown(),
  };
  return echo;
}

export interface CallResult {
  readonly messages: readonly string[];
  readonly code: number;
  readonly details: string;
  readonly trailers: Readonly<Record<string, unknown>>;
}

/** Without gRPC's own retries, so that every failure shows. */
export function echoClient(url: string, authority = "localhost") {
  const client = new grpc.Client(new URL(url).host, grpc.credentials.createInsecure(), {
    "grpc.enable_retries": 0,
    "grpc.enable_http_proxy": 0,
    "grpc.default_authority": authority,
  });
  const codec = [serialize, deserialize] as const;
  const resultOf = (call: NodeJS.EventEmitter, messages: string[]) =>
    new Promise<CallResult>((resolve) =>
      call
        .on("error", () => undefined)
        .on("status", ({ code, details, metadata }: grpc.StatusObject) => {
          const own = Object.entries(metadata.getMap()).filter(
            ([name]) => !/^(date|x-request-id|x-holdfast-(?!code))/.test(name),
          );
          setImmediate(() => resolve({ messages, code, details, trailers: Object.fromEntries(own) }));
        }),
    );
  const keepIn = (messages: string[]) => (_error: unknown, text?: string) =>
    text !== undefined && messages.push(text);
  return {
    unary(text: string, options: grpc.CallOptions = {}, method = "Unary", metadata = new grpc.Metadata()) {
      const messages: string[] = [];
      return resultOf(
        client.makeUnaryRequest(`/test.Echo/${method}`, ...codec, text, metadata, options, keepIn(messages)),
        messages,
      );
    },
    split(text: string, options: grpc.CallOptions = {}, onMessage: () => unknown = () => undefined) {
      const messages: string[] = [];
      const call = client.makeServerStreamRequest("/test.Echo/Split", ...codec, text, options);
      return resultOf(
        call.on("data", (word: string) => messages.push(word) && onMessage()),
        messages,
      );
    },
    join(words: readonly string[]) {
      const messages: string[] = [];
      const call = client.makeClientStreamRequest("/test.Echo/Join", ...codec, keepIn(messages));
      for (const word of words) call.write(word);
      return resultOf(call.end(), messages);
    },
    /** Sends each word only after the response to the one before. */
    bidi(words: readonly string[]) {
      const messages: string[] = [];
      const call = client.makeBidiStreamRequest("/test.Echo/Bidi", ...codec);
      const next = () =>
        messages.length < words.length ? call.write(words[messages.length] as string) : call.end();
      return resultOf(
        call.on("metadata", next).on("data", (word: string) => messages.push(word) && next()),
        messages,
      );
    },
    [Symbol.dispose]: () => client.close(),
  };
}
