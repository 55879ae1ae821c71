/** Text as text in HTML and in the markup of Slack, which knows no other escapes: a name cannot become a link or a mention. */
export function escapeMarkup(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}
