/**
 * What functions of each database may set in a session, and what has defaults there, as the first session of it that was asked has told.
 *
 * It holds for a moment, since all sessions are asked in the same: a function that is made meanwhile is seen in the texts of statements.
 */

import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Holding } from "../../../core/sql/move.ts";
import type { MayBeSet } from "../session-question.ts";
import { warningsSetting } from "./commit-proof.ts";
import type { GateNews } from "./gate-control.ts";

const holdsForMs: SpanMs = 3000;

export type Known =
  /** Called if the names have to be read again. */
  | { readonly kind: "unknown" }
  /** Somebody has asked. */
  | { readonly kind: "asked" }
  | { readonly kind: "known"; readonly mayBeSet: MayBeSet; readonly doubts: readonly Holding[] };

type News = Extract<GateNews, { readonly database: string }>;

export class Setters {
  /** Those in which sessions may hide warnings by default (PROOFSQL-1). */
  readonly #hiding = new Set<string>();
  readonly #databases = new Map<string, { readonly known: Known; readonly at: InstantMs }>();
  readonly #share: (news: News) => void;

  /** `share`: tells the gate's other processes. */
  constructor(share: (news: News) => void = () => undefined) {
    this.#share = share;
  }

  of(database: string, now: InstantMs): Known {
    const found = this.#databases.get(database);
    if (found !== undefined && now < found.at + holdsForMs) return found.known;
    this.#databases.set(database, { known: { kind: "asked" }, at: now });
    return { kind: "unknown" };
  }

  tell(database: string, holdings: readonly Holding[], now: InstantMs): void {
    const namesOf = (kind: string) =>
      holdings.filter(({ what, name }) => what === kind && /^[\w$.]+$/.test(name)).map(({ name }) => name);
    const mayBeSet = { names: namesOf("sets"), defaults: namesOf("default") };
    this.announce({
      kind: "defaults-read",
      database,
      hidesWarnings: mayBeSet.defaults.includes(warningsSetting),
    });
    const doubts = holdings.filter(({ what }) => what !== "sets" && what !== "default");
    this.#databases.set(database, { known: { kind: "known", mayBeSet, doubts }, at: now });
  }

  announce(news: News): void {
    this.learn(news);
    this.#share(news);
  }

  learn(news: News): void {
    if (news.kind === "functions-changed") this.forget(news.database);
    else if (news.hidesWarnings) this.#hiding.add(news.database);
    else this.#hiding.delete(news.database);
  }

  mayHideWarnings(database: string): boolean {
    return this.#hiding.has(database);
  }

  forgetAll(): void {
    for (const [database, { known }] of this.#databases) if (known.kind === "known") this.forget(database);
  }

  forget(database: string): void {
    this.#databases.delete(database);
  }
}
