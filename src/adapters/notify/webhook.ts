/**
 * Sends notifications as plain JSON to any program. With a secret they are signed: HMAC-SHA256 over the time,
 * a dot and the body, so that a receiver can refuse forged or old requests.
 */
import { createHmac } from "node:crypto";
import { post } from "../../host/network/post.ts";
import type { NotificationSender } from "../../ports/messenger.ts";
import { readSecret } from "./secret.ts";

export function openWebhook(options: {
  readonly url: string;
  readonly secretFile?: string;
}): NotificationSender {
  return {
    async send(notice, signal) {
      const secret = options.secretFile === undefined ? null : readSecret(options.secretFile);
      if (secret?.kind === "failed") return secret;
      const body = JSON.stringify({ schema: 1, ...notice });
      const time = String(Math.floor(notice.at / 1000));
      const signature = secret && createHmac("sha256", secret.text).update(`${time}.${body}`).digest("hex");
      return post(
        options.url,
        body,
        {
          "x-holdfast-delivery": notice.id,
          ...(signature && { "x-holdfast-signature": `t=${time},v1=${signature}` }),
        },
        signal,
      );
    },
  };
}
