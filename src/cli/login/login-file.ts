/** Tokens that `holdfast login` and `holdfast break-glass` save for the next commands, in files that only their user can read. */
import { mkdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { readFileIfAny, replaceFile } from "../../host/files/atomic-file.ts";
import { homeDirectory } from "../../host/files/home-directory.ts";
import { parseJson } from "../../host/files/json.ts";
import { readToken } from "../../host/token.ts";

interface Emergency {
  readonly token: string;
  readonly until: number;
}

/** Returns the login file for the topology with this name. */
export function loginFile(topology: string): string {
  const directory = process.env.XDG_CONFIG_HOME || join(homeDirectory(), ".config");
  return join(directory, "holdfast", `${topology}.token`);
}

export function loginFiles(topology: string): readonly string[] {
  return [loginFile(topology), emergencyOf(loginFile(topology))];
}

/** An unexpired break-glass token takes precedence. Returns null if the user has not logged in. */
export function savedLogin(file: string): string | null {
  const text = readFileIfAny(emergencyOf(file));
  if (text === null) return readToken(file);
  const { token, until } = parseJson(text, emergencyOf(file), "HOLDFAST_SECRET_INVALID") as Emergency;
  if (Date.now() < until) return token;
  endEmergency(file);
  return readToken(file);
}

export function saveLogin(file: string, token: string): void {
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
  replaceFile(file, `${token}\n`);
}

export function saveEmergency(file: string, emergency: Emergency): void {
  saveLogin(emergencyOf(file), JSON.stringify(emergency));
}

export function endEmergency(file: string): void {
  rmSync(emergencyOf(file), { force: true });
}

export function removeLogin(file: string): void {
  endEmergency(file);
  rmSync(file, { force: true });
}

function emergencyOf(file: string): string {
  return `${file}.emergency`;
}
