/**
 * Records a client's login, and repeats it at another member.
 *
 * A recorded SCRAM exchange and the role's StoredKey are enough to log in as that client (RFC 5802, section 3): ClientProof = ClientKey
 * XOR HMAC(StoredKey, AuthMessage), and H(ClientKey) = StoredKey. The password stays unknown.
 *
 * - LOGIN-1. The ClientKey is derived when it is needed, and never stored. Its inputs are only in memory.
 * - LOGIN-2. A SCRAM login that loses its server is completed at the next one. Before the challenge it restarts transparently. After
 *   it, the edge verifies the client's proof, logs in for it, and signs the outcome with the ServerKey. The client is accepted only
 *   after PostgreSQL has accepted the edge.
 * - Only trust and SCRAM-SHA-256 logins are repeated, and only while the password is unchanged.
 */
import { createHash, createHmac, randomBytes } from "node:crypto";
import { int32, type Message, MessageReader, message, textsIn } from "../../../host/postgres-messages.ts";

const mechanism = "SCRAM-SHA-256";
/** The codes of authentication requests. */
const request = { ok: 0, mechanisms: 10, challenge: 11, outcome: 12 } as const;
/** No valid login exchanges this many bytes. */
const loginMaxBytes = 64 * 1024;

export interface RecordedLogin {
  /** The client's SCRAM exchange, or null if PostgreSQL required no password. */
  readonly scram: { readonly authMessage: string; readonly proof: Buffer } | null;
  /** The cancel key that the client has received. */
  readonly key: Buffer | null;
  /** The ParameterStatus values that the client has received. */
  readonly settings: ReadonlyMap<string, string>;
}

/**
 * The stage of a SCRAM login (LOGIN-2). `mechanisms-sent`: the client has the mechanisms. `challenge-sent`: it has the challenge, and has not
 * sent its proof.
 */
export type LoginStage = "mechanisms-sent" | "challenge-sent" | "proof-received";

/** Reads both directions of a login, up to the first ReadyForQuery. */
export class LoginRecorder {
  readonly #server = new MessageReader();
  readonly #client = new MessageReader();
  readonly #settings = new Map<string, string>();
  readonly #saslResponses: string[] = [];
  #challenge = "";
  #key: Buffer | null = null;
  #isRepeatable = true;
  #bytes = 0;
  /** The last message of PostgreSQL, if that was an authentication request. */
  #lastRequest: number | null = null;
  #hasSentOther = false;

  /** The stage of the SCRAM exchange, or null if the login cannot continue at another PostgreSQL. */
  get stage(): LoginStage | null {
    if (!this.#isRepeatable || this.#hasSentOther || this.#server.rest.length > 0) return null;
    if (this.#lastRequest === request.mechanisms) return "mechanisms-sent";
    if (this.#lastRequest !== request.challenge) return null;
    return this.#saslResponses.length < 2 || this.#client.rest.length > 0
      ? "challenge-sent"
      : "proof-received";
  }

  fromClient(bytes: Buffer): void {
    if (!this.#mayGrow(bytes)) return;
    for (const { type, body } of this.#client.read(bytes))
      if (type === "p") this.#saslResponses.push(body.toString("latin1"));
      else this.#hasSentOther = true;
  }

  fromServer(bytes: Buffer): void {
    if (!this.#mayGrow(bytes)) return;
    for (const { type, body } of this.#server.read(bytes)) this.#record(type, body);
  }

  /** The recorded login, or null if it cannot be repeated. */
  get recorded(): RecordedLogin | null {
    if (!this.#isRepeatable) return null;
    const common = { key: this.#key, settings: this.#settings };
    if (this.#saslResponses.length === 0) return { ...common, scram: null };
    const [first = "", last = ""] = this.#saslResponses;
    // SASLInitialResponse has the mechanism, a length, and then the channel binding header, which ends in a second comma.
    const clientFirstBare = /^SCRAM-SHA-256\0.{4}[ny],[^,]*,(.*)$/s.exec(first)?.[1];
    const [, withoutProof, proof] = /^(.*),p=([A-Za-z0-9+/=]+)$/s.exec(last) ?? [];
    if (
      clientFirstBare === undefined ||
      withoutProof === undefined ||
      proof === undefined ||
      this.#saslResponses.length !== 2
    )
      return null;
    const authMessage = [clientFirstBare, this.#challenge, withoutProof].join(",");
    return { ...common, scram: { authMessage, proof: Buffer.from(proof, "base64") } };
  }

  #mayGrow(bytes: Buffer): boolean {
    this.#bytes += bytes.length;
    if (loginMaxBytes < this.#bytes) this.#isRepeatable = false;
    return this.#isRepeatable;
  }

  #record(type: string, body: Buffer): void {
    this.#lastRequest = type === "R" ? body.readUInt32BE(0) : null;
    if (type === "K") this.#key = Buffer.from(body);
    else if (type === "S") recordParameter(this.#settings, body);
    else if (type === "R") {
      const kind = body.readUInt32BE(0);
      if (kind === request.challenge) this.#challenge = body.toString("latin1", 4);
      else if (!Object.values<number>(request).includes(kind)) this.#isRepeatable = false;
    }
  }
}

function recordParameter(settings: Map<string, string>, body: Buffer): void {
  const [name = "", value = ""] = textsIn(body);
  settings.set(name, value);
}

const hmac = (key: Buffer, text: string): Buffer => createHmac("sha256", key).update(text, "latin1").digest();
const xor = (a: Buffer, b: Buffer): Buffer => Buffer.from(a.map((byte, at) => byte ^ (b[at] ?? 0)));

/** Derives the SCRAM ClientKey from the recorded proof. Returns null if the password has changed. */
export function clientKeyOf(scram: NonNullable<RecordedLogin["scram"]>, storedKey: Buffer): Buffer | null {
  const key = xor(scram.proof, hmac(storedKey, scram.authMessage));
  return createHash("sha256").update(key).digest().equals(storedKey) ? key : null;
}

/** LOGIN-2. The messages that confirm to a client that its proof was accepted. */
export function authSuccessMessages(
  { authMessage }: NonNullable<RecordedLogin["scram"]>,
  serverKey: Buffer,
): Buffer {
  const signature = `v=${hmac(serverKey, authMessage).toString("base64")}`;
  return Buffer.concat([message("R", int32(request.outcome), signature), message("R", int32(request.ok))]);
}

/** Responds to PostgreSQL's authentication requests in place of a client. */
export class Login {
  readonly #clientKey: Buffer | null;
  readonly #nonce = randomBytes(18).toString("base64");

  /** `clientKey`: null if the client's login required no password. */
  constructor(clientKey: Buffer | null) {
    this.#clientKey = clientKey;
  }

  /** Returns the response to an authentication request, or null if it needs none. Throws if the login cannot continue. */
  respond({ body }: Pick<Message, "type" | "body">): Buffer | null {
    const kind = body.readUInt32BE(0);
    const rest = body.toString("latin1", 4);
    if (kind === request.ok || kind === request.outcome) return null;
    if (this.#clientKey === null) throw new Error("the server now requires a password");
    if (kind === request.mechanisms && rest.split("\0").includes(mechanism)) {
      const first = `n,,${this.#clientFirstBare}`;
      return message("p", `${mechanism}\0`, int32(first.length), first);
    }
    if (kind !== request.challenge) throw new Error("the server now requires another authentication method");
    return message("p", this.#proofFor(this.#clientKey, rest));
  }

  get #clientFirstBare(): string {
    return `n=,r=${this.#nonce}`;
  }

  #proofFor(clientKey: Buffer, challenge: string): string {
    const nonce = /^r=([^,]*)/.exec(challenge)?.[1] ?? "";
    if (!nonce.startsWith(this.#nonce)) throw new Error("the SCRAM nonce of the server does not match");
    // `biws`: no channel binding, as in the first message.
    const withoutProof = `c=biws,r=${nonce}`;
    const storedKey = createHash("sha256").update(clientKey).digest();
    const signature = hmac(storedKey, [this.#clientFirstBare, challenge, withoutProof].join(","));
    return `${withoutProof},p=${xor(clientKey, signature).toString("base64")}`;
  }
}
