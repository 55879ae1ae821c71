/** Tells operators apart who share the agents' token. It prevents mistakes, and grants nothing. */
import { hostname } from "node:os";
import { encodeOrigin } from "../core/model/operations/operation.ts";
import { userName } from "../host/accounts.ts";

export function operatorName(): string {
  return process.env.HOLDFAST_OPERATOR || process.env.SUDO_USER || userName();
}

/** `USER@HOST`, or `HOLDFAST_OPERATOR` alone, so that a pipeline keeps its name on any runner. It fits into a header. */
export function originOn(host: string | null): string {
  return encodeOrigin(process.env.HOLDFAST_OPERATOR || `${operatorName()}@${host ?? hostname()}`);
}
