/**
 * What the texts of a session's statements tell of things that PostgreSQL does not list.
 *
 * Settings of one's own (`SET app.tenant`) stand in no view: only who knows a name can ask for its value. So names are picked up
 * where they are set, and a session that sets one in a way that hides its name is in doubt. The unnamed statement stands in no
 * view either: its text is kept as it came.
 */
import type { Holding } from "../../core/sql/move.ts";
import { MessageReader } from "../../host/postgres-messages.ts";
import { reportRequest } from "./continuity/tracker.ts";
import { afterSetting } from "./session-question.ts";

/** With the name in plain sight. */
const named =
  /\bset_config\s*\(\s*'([A-Za-z_][\w$]*(?:\.[A-Za-z_][\w$]*)+)'\s*,|\bset\s+(?:session\s+|local\s+)?([A-Za-z_][\w$]*(?:\.[A-Za-z_][\w$]*)+)\s*(?:=|\bto\b)/gi;
/**
 * `set_config` without a plain name behind it, quoted names, a comment behind SET that is none of an UPDATE, SET in a text that is put together,
 * and what hangs on the session by itself.
 */
const doubtful =
  /\bset_config\b(?!\s*\(\s*'[\w$.]+'\s*,)|\bset\s+(?:session\s+|local\s+)?(?:"[^"]*"\s*\.|[\w$]+\s*\.\s*")|\bset(?<!\bupdate\s+(?:(?!(?:then|else|loop|begin|do)\b)[\w$."]+\s+){0,4}set)\s*(?:\/\*|--)|\b(?:execute|do)\b[\s\S]*['$]\s*set\s|\bsetseed\b|\bset\s+(?:session\s+|local\s+)?seed\b|\bset_config\s*\(\s*'seed'|\bload\s+'/i;
/** Messages that begin with a simple query, or with another unnamed statement. */
function takesItsPlace(messages: string): boolean {
  return messages[0] === "Q" || (messages[0] === "P" && messages[5] === "\0");
}

/** INTERVIEW-2. */
export function namesAfter(text: string): boolean {
  return text.toLowerCase().includes(afterSetting);
}

/** Nearly every statement has none of them. OFFSET does not count, nor does a SET of a plain name after a word, as in UPDATE. */
const mentions =
  /set(?<!offset)(?!(?<=[\w"] set) "?(?!seed|synchronous_commit)\w+"? ?=)[\s_/-]|setseed|load\s|create\s|holdfast: /i;
const makesFunctions = /\bcreate\s+(?:or\s+replace\s+)?(?:function|procedure|extension)\b/i;
const namesMax = 50;
/** Statements that are longer are not read, and leave the session in doubt. */
const textMaxBytes = 256 * 1024;

/** The value that a text gives to it, as in SET, `set_config` and options of a connection. */
const waiting =
  /\bsynchronous_commit\b\W+(?:to\W+)?(off|local|remote_write|false|no|0|on|true|yes|1|remote_apply|default)\b/gi;
const early = /^(off|local|remote_write|false|no|0)$/i;

/** Whether commits wait for no standby after this text; null: it does not say. */
export function commitsEarly(text: string): boolean | null {
  const value = [...text.matchAll(waiting)].at(-1)?.[1];
  return value === undefined ? null : early.test(value);
}

export class SessionTraces {
  readonly #names = new Set<string>();
  /** Messages of the client, from the last that had a text on; the last may not be whole. */
  #last = "";
  #lastBytes = 0;
  /** The unnamed statement before that. */
  #before: Holding | null = null;
  #isComing = false;
  #isInDoubt = false;
  #namesAfter = false;
  /** Its edge has asked for a report, and has not got it. */
  wantsReport = false;
  #isEarly: boolean | null = null;

  /** To be shown each chunk with (a part of) a text, from there on. `isWhole`: the text goes on in no other. True: it makes functions. */
  read(chunk: Buffer, isWhole: boolean): boolean {
    const text = chunk.toString("latin1");
    if (!this.#isComing) {
      // Its head was cut in two, and is not here.
      if (text[0] !== "Q" && text[0] !== "P") this.#isInDoubt = true;
      this.#before = takesItsPlace(text) ? null : this.#unnamed;
      this.#last = "";
      this.#lastBytes = 0;
    }
    this.#isComing = !isWhole;
    this.#lastBytes += chunk.length;
    if (textMaxBytes < this.#lastBytes) {
      this.#last = "";
      this.#isInDoubt = true;
    } else this.#last += text;
    return isWhole && this.#look(this.#last);
  }

  get names(): readonly string[] {
    return [...this.#names];
  }

  /** Whether its client lets commits wait for no standby; null: it has said nothing of it. */
  get isEarly(): boolean | null {
    return this.#isEarly;
  }

  get isInDoubt(): boolean {
    return this.#isInDoubt;
  }

  /** Whether a position was named since the last time that it was taken (INTERVIEW-2). */
  get namesAfter(): boolean {
    return this.#namesAfter;
  }

  takeAfter(): void {
    this.#namesAfter = false;
  }

  /** None: there is no unnamed statement. */
  get unnamed(): readonly Holding[] {
    const unnamed = this.#unnamed;
    return unnamed === null ? [] : [unnamed];
  }

  get #unnamed(): Holding | null {
    let found = this.#before;
    for (const { type, body } of new MessageReader().read(Buffer.from(this.#last, "latin1"))) {
      if (type === "Q") found = null;
      if (type !== "P" || body[0] !== 0) continue;
      const end = body.indexOf(0, 1);
      const types = Array.from({ length: body.readUInt16BE(end + 1) }, (_, at) =>
        body.readUInt32BE(end + 3 + 4 * at),
      );
      found = { what: "unnamed", name: "", value: body.toString("latin1", 1, end), types };
    }
    return found;
  }

  #look(messages: string): boolean {
    if (!mentions.test(messages)) return false;
    // Without their heads: the length of a message may end in a byte that looks like a letter before its first word.
    const bodies = new MessageReader().read(Buffer.from(messages, "latin1")).map(({ body }) => body);
    const text = bodies.map((body) => body.toString("latin1")).join("\0");
    if (doubtful.test(text)) this.#isInDoubt = true;
    if (text.includes(reportRequest)) this.wantsReport = true;
    if (namesAfter(text)) this.#namesAfter = true;
    this.#isEarly = commitsEarly(text) ?? this.#isEarly;
    for (const [, called = "", set = ""] of text.matchAll(named))
      this.#names.add((called || set).toLowerCase());
    if (namesMax < this.#names.size) this.#isInDoubt = true;
    return makesFunctions.test(text);
  }
}
