/**
 * Escapes text for HTML and for Slack's markup, which has no other escapes, so that a name cannot become a
 * link or a mention.
 */
export function escapeMarkup(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}
