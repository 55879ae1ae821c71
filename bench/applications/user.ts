/** A user with a browser: one request at a time, each recorded with what the edge said about it. */
import { monotonicNow } from "../../src/host/monotonic.ts";
import { formsIn } from "../../src/lab/dev/html-page.ts";
import { formType } from "../../src/lab/dev/request-template.ts";
import { Visitor, type VisitorResponse } from "../../src/lab/dev/visitor.ts";

export interface Sent {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly requestId: string;
  /** The region that responded. After a response of the edge itself: the region that served this user last. */
  readonly region: string;
  readonly sentAt: number;
  readonly doneAt: number;
  /** Status and text of a response that is not the expected one; null: it succeeded. */
  readonly failure: string | null;
  /** For a write: the unique text that it stores. */
  readonly word: string | null;
}

/** Ends a visit. The request is already recorded. */
export class RequestFailed extends Error {}

export class User {
  readonly name: string;
  readonly sent: Sent[] = [];
  readonly #visitor: Visitor;
  region = "";

  /** `number` selects the client address, and with it the region. */
  constructor(name: string, port: number, number: number, host?: string) {
    this.name = name;
    this.#visitor = new Visitor(port, number, {}, host);
  }

  /** Returns the page. Some applications report errors with status 200, so it must match `expected`. */
  async read(path: string, expected: RegExp): Promise<string> {
    const isRight = ({ status, text }: VisitorResponse) => status === 200 && expected.test(text);
    return (await this.send("GET", path, isRight)).text;
  }

  /** Submits the form of `page` that has the first of `fields`, with its hidden fields. */
  submit(
    page: { readonly path: string; readonly html: string },
    fields: Readonly<Record<string, string>>,
    isRight: (reported: VisitorResponse) => boolean,
    word: string | null = null,
  ): Promise<VisitorResponse> {
    const [first] = Object.keys(fields);
    const form = formsIn(page.html, page.path).find((one) => one.fields.some(({ name }) => name === first));
    if (form === undefined) throw new Error(`${page.path} has no form with the field ${first}`);
    const hidden = form.fields
      .filter(({ type }) => type === "hidden")
      .map(({ name, value }) => [name, value]);
    const body = new URLSearchParams({ ...Object.fromEntries(hidden), ...fields }).toString();
    return this.send("POST", form.action, isRight, { headers: { "content-type": formType }, body, word });
  }

  async send(
    method: Sent["method"],
    path: string,
    isRight: (reported: VisitorResponse) => boolean,
    { headers = {}, body = null, word = null }: Content = {},
  ): Promise<VisitorResponse> {
    const sentAt = monotonicNow();
    const reported = await this.#visitor.request({ method, path, headers, body }, { withinMs: 60_000 });
    this.region = String(reported.headers["x-holdfast-region"] ?? this.region);
    const failure = reported.failure === "" && isRight(reported) ? null : describe(reported);
    const requestId = String(reported.headers["x-request-id"] ?? "");
    const { region } = this;
    this.sent.push({ method, path, requestId, region, sentAt, doneAt: monotonicNow(), failure, word });
    if (failure !== null) throw new RequestFailed(`${method} ${path}: ${failure}`);
    return reported;
  }

  close(): void {
    this.#visitor.close();
  }
}

interface Content {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | null;
  readonly word?: string | null;
}

function describe({ status, failure, text, headers }: VisitorResponse): string {
  const words = text.replace(/<(script|style)\b.*?<\/\1>|<[^>]*>/gs, " ").replace(/\s+/g, " ");
  return [status, failure, headers.location, words.trim().slice(0, 300)].filter(Boolean).join(" ");
}
