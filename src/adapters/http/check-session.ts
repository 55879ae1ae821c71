/**
 * The cookies and values that one run of a synthetic check carries from step to step. Its messages quote only the topology,
 * never a value, because they reach the status and notifications.
 */

import { randomUUID } from "node:crypto";
import { readFile } from "node:fs/promises";
import { checkIdPrefix } from "../../core/model/synthetic-check.ts";
import type { SyntheticCheckStep } from "../../core/model/topology.ts";
import { jsonIfAny } from "../../host/files/json.ts";

type ResponseHeaders = Readonly<Record<string, string | readonly string[] | undefined>>;

const placeholder = /\{\{([\w-]+)\}\}/g;

export class CheckSession {
  /** A run has one origin, and reaches it behind TLS, so the attributes Domain, Path and Secure are ignored. */
  readonly #cookies = new Map<string, string>();
  readonly #values = new Map<string, string>();
  /** The captured values as their response wrote them, before unescaping. */
  readonly #captured = new Map<string, string>();

  /** Rejects if a secret cannot be read. */
  async requestOf(
    step: SyntheticCheckStep,
    signal: AbortSignal,
  ): Promise<Pick<SyntheticCheckStep, "path" | "headers" | "body">> {
    for (const [name, file] of Object.entries(step.secretFiles ?? {})) {
      const text = await readFile(file, { encoding: "utf8", signal }).catch(
        ({ code }: NodeJS.ErrnoException) => {
          throw new Error(`the agent cannot read the secret file ${file} (${code})`);
        },
      );
      this.#values.set(name, text.replace(/\r?\n$/, ""));
    }
    const headers = Object.fromEntries(
      Object.entries(step.headers).map(([name, value]) => [name.toLowerCase(), this.#fill(value)]),
    );
    headers["x-request-id"] ??= checkIdPrefix + randomUUID();
    const given = (headers.cookie ?? "")
      .split(/; */)
      .filter((pair) => pair && !this.#cookies.has(nameOf(pair)));
    if (0 < this.#cookies.size) headers.cookie = [...given, ...this.#cookies.values()].join("; ");
    const [path = "", ...query] = step.path.split("?");
    return {
      path: [this.#fill(path), ...query.map((part) => this.#fill(part, encodeURIComponent))].join("?"),
      headers,
      body: step.body === null ? null : this.#fill(step.body, encoderFor(headers["content-type"])),
    };
  }

  /** Stores the response's cookies and captured values. Returns the first unmet expectation, or null. */
  receive(
    { expectBody = [], expectHeaders = {} }: SyntheticCheckStep,
    headers: ResponseHeaders,
    body: string,
  ): string | null {
    for (const cookie of [headers["set-cookie"] ?? []].flat()) {
      const [pair = ""] = cookie.split(";");
      if (isExpired(cookie)) this.#cookies.delete(nameOf(pair));
      else this.#cookies.set(nameOf(pair), pair.trim());
    }
    for (const [name, text] of Object.entries(expectHeaders))
      if (![headers[name.toLowerCase()] ?? []].flat().some((value) => this.#match(text, value)))
        return `the header ${name} does not contain '${text}'`;
    const missing = expectBody.find(
      (text) => !this.#match(text, body, decoderFor(String(headers["content-type"]))),
    );
    return missing === undefined ? null : `the body does not contain '${missing}'`;
  }

  /** A placeholder without a value stays as it is written. */
  #fill(text: string, encode = (value: string) => value): string {
    return text.replace(placeholder, (written, name: string) => {
      const value = this.#values.get(name);
      return value === undefined ? written : encode(value);
    });
  }

  /** Searches in linear time. A user's regular expression could block the agent for longer than its lease. */
  #match(expected: string, text: string, decode = (value: string) => value): boolean {
    const known = expected.replace(
      placeholder,
      (written, name: string) => this.#captured.get(name) ?? this.#values.get(name) ?? written,
    );
    const [first = "", ...rest] = known.split(placeholder);
    let at = text.indexOf(first);
    if (at < 0) return false;
    at += first.length;
    for (let index = 0; index < rest.length; index += 2) {
      const [name = "", following = ""] = rest.slice(index);
      const end = following === "" ? text.trimEnd().length : text.indexOf(following, at);
      if (end <= at) return false;
      this.#captured.set(name, text.slice(at, end));
      this.#values.set(name, decode(text.slice(at, end)));
      at = end + following.length;
    }
    return true;
  }
}

const nameOf = (pair: string) => pair.split("=")[0]?.trim() ?? "";

function isExpired(cookie: string): boolean {
  const maxAge = /;\s*max-age=(-?\d+)/i.exec(cookie)?.[1];
  if (maxAge !== undefined) return Number(maxAge) <= 0;
  return Date.parse(/;\s*expires=([^;]+)/i.exec(cookie)?.[1] ?? "") <= Date.now();
}

function encoderFor(contentType = ""): (value: string) => string {
  if (/x-www-form-urlencoded/i.test(contentType)) return encodeURIComponent;
  return /json/i.test(contentType) ? (value) => JSON.stringify(value).slice(1, -1) : (value) => value;
}

const entities: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

function decoderFor(contentType: string): (value: string) => string {
  if (/json/i.test(contentType)) return (value) => (jsonIfAny(`"${value}"`) as string | null) ?? value;
  return (value) =>
    value.replace(
      /&(?:#(\d{1,6}|x[\da-f]{1,5})|(amp|lt|gt|quot|apos));/gi,
      (written, code?: string, name?: string) =>
        code === undefined ? (entities[name ?? ""] ?? written) : String.fromCodePoint(Number(`0${code}`)),
    );
}
