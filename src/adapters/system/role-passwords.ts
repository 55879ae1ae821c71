/**
 * Reads `roles.json` in the secrets directory, in which operators set the passwords of the topology's roles.
 */
import { join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import { parseJson } from "../../host/files/json.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";

/** Role -> password; empty if there is no such file. Messages never quote its content. */
export function readRolePasswords(directory: string): Readonly<Record<string, string>> {
  const path = join(directory, "roles.json");
  const text = readTextIfAny(path);
  if (text === null) return {};
  const value = parseJson(text, path, "HOLDFAST_SECRET_INVALID");
  const isRecord = typeof value === "object" && value !== null && !Array.isArray(value);
  const wrong = isRecord ? Object.entries(value).find(([, password]) => !isPassword(password))?.[0] : "";
  if (!isRecord || wrong !== undefined)
    throw new HoldfastError(
      "HOLDFAST_SECRET_INVALID",
      `${wrong ? `"${wrong}" in ${path} is not a password` : `${path} contains no JSON object`}; it should read {"reporting": "..."}`,
    );
  return value as Readonly<Record<string, string>>;
}

function isPassword(value: unknown): boolean {
  return typeof value === "string" && value !== "" && !/\p{Cc}/u.test(value);
}
