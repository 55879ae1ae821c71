/** A simulated user with its own source address and cookies, so that edges pin it to one region. */
import { Agent, request as httpRequest, type IncomingMessage } from "node:http";
import type { SpanMs } from "../../core/model/time.ts";
import { hiddenFieldsIn } from "./html-page.ts";
import { placeholder, type RequestTemplate } from "./request-template.ts";

export interface VisitorResponse {
  /** The HTTP status, or 0 without a response. */
  readonly status: number;
  /** Why the response is incomplete, such as `ECONNRESET`. Empty if it is complete. */
  readonly failure: string;
  readonly headers: IncomingMessage["headers"];
  /** The body, up to a size limit. */
  readonly text: string;
  /** The time to first byte. */
  readonly firstMs: SpanMs;
  readonly ms: SpanMs;
  /** Whether the response was still streaming when the client disconnected. */
  readonly isEndless: boolean;
  /** Set if fetching the form's page failed, so the form was not submitted. */
  readonly isOfPage?: true;
}

const textMax = 2 ** 18;
/** How long an event stream is read before it counts as endless. */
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

  /** `number` is from 0 to 200. `headers`, such as `Authorization`, are sent with each request. */
  constructor(port: number, number: number, headers: Readonly<Record<string, string>>, host?: string) {
    this.#port = port;
    this.#host = host ?? "127.0.0.1";
    this.#address = host === undefined ? `127.0.0.${number + firstAddress}` : undefined;
    this.#headers = headers;
  }

  /** `word` takes the place of `{unique}`. Never rejects. */
  async request(
    template: RequestTemplate,
    {
      word = "",
      key,
      withinMs = 30_000,
      onPage,
    }: {
      readonly word?: string;
      readonly key?: string;
      readonly withinMs?: SpanMs;
      readonly onPage?: (path: string, response: VisitorResponse) => void;
    } = {},
  ): Promise<VisitorResponse> {
    let body = template.body?.replaceAll(placeholder, word) ?? null;
    if (template.page !== undefined) {
      const page = await this.#send(
        { method: "GET", path: template.page, headers: {}, body: null },
        null,
        {},
        withinMs,
      );
      onPage?.(template.page, page);
      if (page.failure !== "" || 400 <= page.status) return { ...page, isOfPage: true };
      const hidden = hiddenFieldsIn(page.text, template.page, template.path).map(
        ([name, value]): [string, string] => [name, value],
      );
      if (hidden.length > 0) body = [new URLSearchParams(hidden).toString(), body].filter(Boolean).join("&");
    }
    return this.#send(
      { ...template, path: template.path.replaceAll(placeholder, word) },
      body,
      key === undefined ? {} : { "idempotency-key": key },
      withinMs,
    );
  }

  close(): void {
    this.#agent.destroy();
  }

  #send(
    template: RequestTemplate,
    body: string | null,
    extraHeaders: Readonly<Record<string, string>>,
    withinMs: SpanMs,
  ): Promise<VisitorResponse> {
    const beganAt = performance.now();
    return new Promise((resolve) => {
      let response: IncomingMessage | null = null;
      let [text, firstMs] = ["", 0];
      const finish = (failure: string, isEndless = false) => {
        clearTimeout(timer);
        const { statusCode: status = 0, headers = {} } = response ?? {};
        resolve({ status, failure, headers, text, firstMs, ms: performance.now() - beganAt, isEndless });
      };
      const configuredCookies = (this.#headers.cookie ?? "")
        .split(/; */)
        .filter((one) => one !== "" && !this.cookies.has(one.split("=")[0] ?? ""));
      const cookie = [
        ...configuredCookies,
        ...[...this.cookies].map(([name, value]) => `${name}=${value}`),
      ].join("; ");
      const request = httpRequest({
        host: this.#host,
        port: this.#port,
        localAddress: this.#address,
        agent: this.#agent,
        method: template.method,
        path: template.path.replace(/[^!-~]+/g, encodeURIComponent),
        headers: {
          host: `localhost:${this.#port}`,
          accept: "text/html, application/json;q=0.9, */*;q=0.8",
          ...(body !== null && { "content-length": Buffer.byteLength(body) }),
          ...this.#headers,
          ...(cookie !== "" && { cookie }),
          ...template.headers,
          ...extraHeaders,
        },
      });
      const abort = () => {
        finish(response === null ? "no answer in time" : "", response !== null);
        request.destroy();
      };
      let timer = setTimeout(abort, withinMs);
      request.on("error", (error: NodeJS.ErrnoException) => finish(error.code ?? error.message));
      request.on("response", (incoming) => {
        response = incoming;
        firstMs = performance.now() - beganAt;
        for (const line of incoming.headers["set-cookie"] ?? []) {
          const [, name = "", value = ""] = /^([^=;]+)=([^;]*)/.exec(line) ?? [];
          this.cookies.set(name, value);
        }
        if (incoming.headers["content-type"]?.startsWith("text/event-stream")) {
          clearTimeout(timer);
          timer = setTimeout(abort, Math.min(streamMs, withinMs));
        }
        incoming.setEncoding("utf8");
        incoming.on("data", (chunk: string) => {
          if (text.length < textMax) text += chunk;
        });
        incoming.on("end", () => finish(""));
        incoming.on("error", (error: NodeJS.ErrnoException) => finish(error.code ?? error.message));
      });
      request.end(body ?? undefined);
    });
  }
}
