/** Describes a user's identity and permissions. */
import type { CurrentUser, Grant } from "../../core/model/access/users.ts";

export function describeIdentity({ name, how, until, may, ...grant }: CurrentUser): string {
  const methods = {
    "shared-token": "with the regions' shared token",
    token: "with a token",
    session: "logged in at the identity provider",
    "break-glass": "with an emergency access",
  } as const;
  const end = until === null ? "" : ` until ${new Date(until).toISOString()}`;
  // The shared token's permissions come from the users record, not from a role.
  const who = how === "shared-token" ? "no account" : `${name}: ${describeGrant(grant)}`;
  return `${who}, ${methods[how] ?? how}${end}\nmay: ${may.join(", ")}`;
}

/** `operator for shop in eu-west` */
export function describeGrant({ role, services, regions }: Grant): string {
  const forThese = services.length > 0 ? ` for ${services.join(", ")}` : "";
  return `${role}${forThese}${regions.length > 0 ? ` in ${regions.join(", ")}` : ""}`;
}
