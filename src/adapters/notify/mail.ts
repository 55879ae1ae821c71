/**
 * Sends notifications by mail. Those of one alert form a thread, and a retry has the same Message-ID. A server may reject
 * single recipients, often temporarily (greylisting), so a retry goes only to those.
 */
import { networkInterfaces, hostname as ownName } from "node:os";
import type { NotificationMessage } from "../../core/model/notification.ts";
import { systemTrustStore, whyNotReached } from "../../host/network/certificate-authorities.ts";
import type { NotificationSender } from "../../ports/messenger.ts";
import { escapeMarkup } from "./escape-markup.ts";
import { readSecret } from "./secret.ts";

const timeoutMs = 10_000;

export interface MailOptions {
  readonly server: string;
  readonly from: string;
  readonly recipients: readonly string[];
  readonly user?: string;
  readonly passwordFile?: string;
}

export function openMail(options: MailOptions): NotificationSender {
  const { server, from, recipients, user, passwordFile } = options;
  /** The recipients that have received the latest notification. */
  let taken: { readonly id: string; readonly by: ReadonlySet<string> } = { id: "", by: new Set() };
  // The library is loaded in advance, because the alert may be that the disk hangs.
  const load = () => import("nodemailer").catch(() => null);
  void load();
  return {
    async send(notice, signal) {
      const password = passwordFile === undefined ? null : readSecret(passwordFile);
      if (password?.kind === "failed") return password;
      const library = await load();
      if (library === null)
        return {
          kind: "failed",
          because: "the mail library cannot be read from the installation",
        };
      const { protocol, hostname, port } = new URL(server);
      // Servers speak TLS from the first byte on at this port, whatever the address says.
      const isSecure = protocol === "smtps:" || port === "465";
      const transport = library.createTransport({
        host: hostname.replace(/^\[|\]$/g, ""),
        port: Number(port) || (isSecure ? 465 : 25),
        secure: isSecure,
        name: greeting(),
        connectionTimeout: timeoutMs,
        greetingTimeout: timeoutMs,
        socketTimeout: timeoutMs,
        // A host's relay often has a self-signed certificate. It would also accept the mail without TLS, but
        // not a password.
        tls: { secureContext: systemTrustStore(), rejectUnauthorized: isSecure || user !== undefined },
        ...(user !== undefined && password && { auth: { user, pass: password.text } }),
      });
      const has = taken.id === notice.id ? taken.by : new Set<string>();
      const to = recipients.map(addressIn).filter((one) => !has.has(one));
      const stop = () => transport.close();
      signal.addEventListener("abort", stop, { once: true });
      try {
        const envelope = { from: addressIn(from), to };
        const { rejectedErrors = [] } = await transport.sendMail({
          from: nameAndAddress(from),
          to: recipients.map(nameAndAddress),
          envelope,
          ...mailOf(notice),
        });
        const missing = rejectedErrors.map((error) => (error as { readonly recipient?: string }).recipient);
        taken = {
          id: notice.id,
          by: new Set(recipients.map(addressIn).filter((one) => !missing.includes(one))),
        };
        return missing.length === 0 ? { kind: "sent" } : partlySent(hostname, rejectedErrors);
      } catch (error) {
        // A retry goes only to the remaining recipients, so the library would report that all were rejected.
        const { rejectedErrors } = error as { readonly rejectedErrors?: readonly Rejection[] };
        if (rejectedErrors && 0 < has.size) return partlySent(hostname, rejectedErrors);
        return {
          kind: "failed",
          because: `${hostname}: ${whyNotReached(error as Error)}`,
          isPartly: 0 < has.size,
        };
      } finally {
        signal.removeEventListener("abort", stop);
        transport.close();
      }
    },
  };
}

interface Rejection {
  readonly recipient?: string | undefined;
  readonly message: string;
}

function partlySent(server: string, rejections: readonly Rejection[]) {
  const reasons = rejections.map(({ recipient, message }) => `${recipient}: ${message}`).join("; ");
  return {
    kind: "failed",
    because: `${server}: ${reasons}; the other recipients received the mail`,
    isPartly: true,
  } as const;
}

/** For EHLO: a whole name or an address (RFC 5321, 4.1.4). For a short name nodemailer would say 127.0.0.1, which relays refuse. */
function greeting(): string {
  const name = ownName();
  if (/^(?!localhost\.)[\w-]+(\.[\w-]+)*\.[a-z]+$/i.test(name)) return name;
  const own = Object.values(networkInterfaces())
    .flat()
    .find((each) => each?.family === "IPv4" && !each.internal);
  return `[${own?.address ?? "127.0.0.1"}]`;
}

/** `On call <a@example.com>` */
function addressIn(mailbox: string): string {
  return /<(.*)>$/.exec(mailbox)?.[1] ?? mailbox;
}

/** The library would refuse an unquoted name that contains an address. */
function nameAndAddress(mailbox: string) {
  const name = /^(.*)</.exec(mailbox)?.[1]?.trim() ?? "";
  return { name: name.replace(/^"(.*)"$/, "$1"), address: addressIn(mailbox) };
}

function mailOf(notice: NotificationMessage) {
  const { id, alarm, topology, title, at } = notice;
  const thread = `<${alarm}.${topology}@holdfast.invalid>`;
  return {
    subject: title,
    text: textOf(notice),
    html: htmlOf(notice),
    date: new Date(at),
    messageId: `<${id}.${topology}@holdfast.invalid>`,
    inReplyTo: thread,
    references: [thread],
    // Suppresses out-of-office replies.
    headers: { "auto-submitted": "auto-generated" },
  };
}

function textOf({ lines, link, manual = [], acknowledge = [] }: NotificationMessage): string {
  const links = acknowledge.map(({ region, url }) => `${region}: ${url}`);
  return [
    ...lines.map((line) => `- ${line}`),
    ...manual.map(({ url }) => `  ${url}`),
    ...(links.length === 0
      ? []
      : ["", "To acknowledge the alert, open one of these links and press the button:", ...links]),
    ...(link === "" ? [] : ["", `Console: ${link}`]),
  ].join("\n");
}

/** The same text, with clickable links. */
function htmlOf({ lines, link, manual = [], acknowledge = [] }: NotificationMessage): string {
  const linkTo = (url: string, text: string) =>
    `<a href="${escapeMarkup(url).replaceAll('"', "%22")}">${escapeMarkup(text)}</a>`;
  const links = acknowledge.map(({ region, url }) => linkTo(url, `at ${region}`));
  return [
    `<ul>${lines.map((line) => `<li>${escapeMarkup(line)}</li>`).join("")}</ul>`,
    ...manual.map(({ entry, url }) => `<p>${linkTo(url, `Manual: ${entry}`)}</p>`),
    ...(links.length === 0 ? [] : [`<p>Acknowledge: ${links.join(", or ")}</p>`]),
    ...(link === "" ? [] : [`<p>${linkTo(link, "Open the console")}</p>`]),
  ].join("\n");
}
