/** Somebody who uses a service: with an address and cookies of their own, so that edges lead them to their region. */
import { Agent, request as httpRequest, type IncomingMessage } from "node:http";
import type { SpanMs } from "../../core/model/time.ts";
import { hiddenFieldsIn } from "./html-page.ts";
import { placeholder, type RequestTemplate } from "./request-template.ts";

export interface VisitorResponse {
  /** 0: no answer. */
  readonly status: number;
  /** Why there is no whole answer, such as `ECONNRESET`; empty: there is one. */
  readonly failure: string;
  readonly headers: IncomingMessage["headers"];
  /** As much as was read. */
  readonly text: string;
  /** From the request to the first byte of its answer. */
  readonly firstMs: SpanMs;
  readonly ms: SpanMs;
  /** The answer had not ended when the visitor left. */
  readonly isEndless: boolean;
  /** This is the answer of a form's page: it failed, so the form was not sent. */
  readonly isOfPage?: true;
}

const textMax = 2 ** 18;
/** Nobody has to hear more of an event stream to know that it does not end. */
const streamMs = 1000;
/** From 127.0.0.2 on: other clients of this machine have 127.0.0.1. */
const firstAddress = 2;

export function isVisitor(address: string): boolean {
  return /^127\.0\.0\.\d+$/.test(address) && address !== "127.0.0.1";
}

export class Visitor {
  readonly #port: number;
  readonly #host: string;
  readonly #address: string | undefined;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #agent = new Agent({ keepAlive: true });
  readonly cookies = new Map<string, string>();

  /** `number`: 0 to 200. `headers`: in each request, such as an `Authorization`. */
  constructor(port: number, number: number, headers: Readonly<Record<string, string>>, host?: string) {
    this.#port = port;
    this.#host = host ?? "127.0.0.1";
    this.#address = host === undefined ? `127.0.0.${number + firstAddress}` : undefined;
    this.#headers = headers;
  }

  /** `word` takes the place of `{unique}`. Never rejects. */
  async ask(
    shape: RequestTemplate,
    {
      word = "",
      key,
      withinMs = 30_000,
      onPage,
    }: {
      readonly word?: string;
      readonly key?: string;
      readonly withinMs?: SpanMs;
      readonly onPage?: (path: string, told: VisitorResponse) => void;
    } = {},
  ): Promise<VisitorResponse> {
    let body = shape.body?.replaceAll(placeholder, word) ?? null;
    if (shape.page !== undefined) {
      const page = await this.#send(
        { method: "GET", path: shape.page, headers: {}, body: null },
        null,
        {},
        withinMs,
      );
      onPage?.(shape.page, page);
      if (page.failure !== "" || 400 <= page.status) return { ...page, isOfPage: true };
      const hidden = hiddenFieldsIn(page.text, shape.page, shape.path).map(
        ([name, value]): [string, string] => [name, value],
      );
      if (hidden.length > 0) body = [new URLSearchParams(hidden).toString(), body].filter(Boolean).join("&");
    }
    return this.#send(
      { ...shape, path: shape.path.replaceAll(placeholder, word) },
      body,
      key === undefined ? {} : { "idempotency-key": key },
      withinMs,
    );
  }

  close(): void {
    this.#agent.destroy();
  }

  #send(
    shape: RequestTemplate,
    body: string | null,
    more: Readonly<Record<string, string>>,
    withinMs: SpanMs,
  ): Promise<VisitorResponse> {
    const beganAt = performance.now();
    return new Promise((resolve) => {
      let response: IncomingMessage | null = null;
      let [text, firstMs] = ["", 0];
      const end = (failure: string, isEndless = false) => {
        clearTimeout(timer);
        const { statusCode: status = 0, headers = {} } = response ?? {};
        resolve({ status, failure, headers, text, firstMs, ms: performance.now() - beganAt, isEndless });
      };
      const given = (this.#headers.cookie ?? "")
        .split(/; */)
        .filter((one) => one !== "" && !this.cookies.has(one.split("=")[0] ?? ""));
      const cookie = [...given, ...[...this.cookies].map(([name, value]) => `${name}=${value}`)].join("; ");
      const request = httpRequest({
        host: this.#host,
        port: this.#port,
        localAddress: this.#address,
        agent: this.#agent,
        method: shape.method,
        path: shape.path.replace(/[^!-~]+/g, encodeURIComponent),
        headers: {
          host: `localhost:${this.#port}`,
          accept: "text/html, application/json;q=0.9, */*;q=0.8",
          ...(body !== null && { "content-length": Buffer.byteLength(body) }),
          ...this.#headers,
          ...(cookie !== "" && { cookie }),
          ...shape.headers,
          ...more,
        },
      });
      const leave = () => {
        end(response === null ? "no answer in time" : "", response !== null);
        request.destroy();
      };
      let timer = setTimeout(leave, withinMs);
      request.on("error", (error: NodeJS.ErrnoException) => end(error.code ?? error.message));
      request.on("response", (got) => {
        response = got;
        firstMs = performance.now() - beganAt;
        for (const line of got.headers["set-cookie"] ?? []) {
          const [, name = "", value = ""] = /^([^=;]+)=([^;]*)/.exec(line) ?? [];
          this.cookies.set(name, value);
        }
        if (got.headers["content-type"]?.startsWith("text/event-stream")) {
          clearTimeout(timer);
          timer = setTimeout(leave, Math.min(streamMs, withinMs));
        }
        got.setEncoding("utf8");
        got.on("data", (chunk: string) => {
          if (text.length < textMax) text += chunk;
        });
        got.on("end", () => end(""));
        got.on("error", (error: NodeJS.ErrnoException) => end(error.code ?? error.message));
      });
      request.end(body ?? undefined);
    });
  }
}
