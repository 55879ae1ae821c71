/** Builds diagnostics for tests of alerts. */
import { type Diagnostic, diagnostic } from "../src/core/model/diagnostic.ts";
import { severityOf } from "../src/core/model/diagnostic-json.ts";
import type { Urgency } from "../src/core/model/notification.ts";

/** The diagnostic behind an alert with this key and urgency. */
export function alerting(key: string, urgency: Urgency, text: string, region?: string): Diagnostic {
  const [code = "", ...subject] = key.split("/");
  return diagnostic(code, subject.join("/"), severityOf[urgency], text, "", region ? { region } : {});
}
