/** Checks the log's destination and language, which users may configure. Agents read only one file, in English. */
import { type ServerConfig, type Settings, userSettingsOf } from "./settings.ts";

/** Settings that make a server log the reason for a failed start where its agent can read it. */
export const plainLog: Settings = {
  log_destination: "stderr",
  logging_collector: "off",
  lc_messages: "C",
  log_min_messages: "warning",
};

/** An empty value means English too, because the server's environment sets no other language. */
const english = /^(|c|posix|en[._].*)$/i;

export function isLogPlain(conf: ServerConfig): boolean {
  const { lc_messages = "C", ...userSettings } = userSettingsOf(conf);
  return (
    english.test(lc_messages) &&
    Object.entries(plainLog).every(([name, value]) => (userSettings[name] ?? value) === value)
  );
}
