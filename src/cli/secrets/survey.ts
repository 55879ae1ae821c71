/**
 * Compares the secrets that the regions report, to show which region has which and what a change is waiting
 * for.
 */
import { describeSpan } from "../../core/model/primitives/describe.ts";
import {
  roleOf,
  type SecretMetadata,
  type SecretName,
  type SecretsView,
  secondLoginOf,
  secretNames,
  stagedNames,
} from "../../core/model/secrets.ts";
import { columns } from "../output/columns.ts";

export interface RegionSecrets {
  readonly region: string;
  /** Null if the agent did not report; `because` has the reason. */
  readonly view: SecretsView | null;
  readonly because: string;
}

export type Survey = readonly RegionSecrets[];

/** Returns the newest change that any region knows. */
export function newestOf(survey: Survey): NonNullable<SecretsView["last"]> | null {
  const all = survey.flatMap(({ view }) => view?.last ?? []);
  return all.sort((a, b) => b.number - a.number)[0] ?? null;
}

/** Returns the number of the last change, even if the control store has lost its record. */
export function numberOf(survey: Survey): number {
  return Math.max(0, ...survey.map(({ view }) => view?.number ?? 0), newestOf(survey)?.number ?? 0);
}

/** Returns one sentence for each region or data store that does not use the newest secrets yet. */
export function describeLagging(survey: Survey): readonly string[] {
  const number = numberOf(survey);
  const regions = survey.flatMap(({ region, view, because }) => {
    if (view === null) return [`${region}: ${because}`];
    if (view.number === number) return [];
    return [`${region} does not have change ${number}${view.problem === "" ? " yet" : `: ${view.problem}`}`];
  });
  if (regions.length > 0) return regions;
  const mismatched = secretNames.filter((name) => groupsOf(survey, name).length > 1);
  if (mismatched.length > 0)
    return [
      `${mismatched.join(" and ")} ${mismatched.length === 1 ? "is" : "are"} not the same in all regions`,
    ];
  return survey.flatMap(({ view }) => [
    ...(view?.waitsFor ?? []),
    ...(view?.members ?? [])
      .filter(({ isPrimary, isInForce }) => isPrimary && isInForce !== true)
      .map(({ dataStore }) => `${dataStore} does not have the new passwords yet`),
  ]);
}

/** Like `describeLagging`, for a password: only a primary can change it in the database. */
export function describePendingPassword(survey: Survey): readonly string[] {
  const members = survey.flatMap(({ view }) => view?.members ?? []);
  const withoutPrimary = new Set(members.map(({ dataStore }) => dataStore));
  for (const { dataStore, isPrimary } of members) if (isPrimary) withoutPrimary.delete(dataStore);
  return [...describeLagging(survey), ...[...withoutPrimary].map((name) => `${name} has no primary`)];
}

/** Groups regions by the digest of their secret. */
export function groupsOf(survey: Survey, name: SecretName): readonly (readonly string[])[] {
  const groups = new Map<string, string[]>();
  for (const { region, view } of survey) {
    const digest = metadataOf(view, name)?.digest;
    if (digest !== undefined) groups.set(digest, [...(groups.get(digest) ?? []), region]);
  }
  return [...groups.values()];
}

function metadataOf(view: SecretsView | null, name: SecretName): SecretMetadata | undefined {
  return view?.secrets.find((metadata) => metadata.name === name);
}

/** False if every database was adopted, so that services use their own roles. */
export function hasAppRole(survey: Survey): boolean {
  const members = survey.flatMap(({ view }) => view?.members ?? []);
  return members.length === 0 || members.some(({ sessions }) => sessions !== null);
}

/** Returns the current and previous login of `app` or of a role in the topology. */
export function loginsOf(
  name: SecretName,
  survey: Survey,
): { readonly login: string; readonly before: string } {
  const view = survey.find((each) => each.view !== null)?.view;
  const role = roleOf(name) ?? "app";
  const login = (name === "app" ? view?.login : view?.roles?.[role]) ?? role;
  return { login, before: login === role ? secondLoginOf(role) : role };
}

/** Counts the login's sessions on all members. */
export function sessionsAs(survey: Survey, login: string): number {
  const members = survey.flatMap(({ view }) => view?.members ?? []);
  return members.reduce(
    (sum, { sessions, roleSessions }) =>
      sum + ((sessions as Readonly<Record<string, number>> | null)?.[login] ?? roleSessions?.[login] ?? 0),
    0,
  );
}

export function renderSurvey(survey: Survey, now: number): string {
  const rows = secretNames.map((name) => {
    const groups = groupsOf(survey, name);
    // Use the oldest time, because a directory that was copied later has newer files.
    const changes = survey.flatMap(({ view }) => metadataOf(view, name)?.changedAt ?? []);
    const age = changes.length === 0 ? "not known" : ageOf(now - Math.min(...changes));
    const where = groups.map((regions) => regions.join(", ")).join("; another in ");
    return [name, age, where || "no region"];
  });
  const pending = describeLagging(survey);
  const unretired = stagedNames.filter((name) => survey.some(({ view }) => view?.alsoBefore.includes(name)));
  return [
    columns([["SECRET", "AGE", "THE SAME IN"], ...rows]).trimEnd(),
    "",
    ...loginLines(survey),
    ...unretired.map(
      (name) => `the old ${name} still works; retire it with "holdfast security secrets retire ${name}"`,
    ),
    ...(pending.length === 0 ? [] : ["", "waiting:", ...pending.map((text) => `  ${text}`)]),
  ].join("\n");
}

function loginLines(survey: Survey): readonly string[] {
  const view = survey.find((each) => each.view !== null)?.view;
  if (!view || survey.every((each) => (each.view?.members ?? []).length === 0)) return [];
  const roles = Object.keys(view.roles ?? {}).map((role): SecretName => `role:${role}`);
  const names: readonly SecretName[] = hasAppRole(survey) ? ["app", ...roles] : roles;
  return names.flatMap((name) => {
    const { login, before } = loginsOf(name, survey);
    const open = `${countOf(sessionsAs(survey, login))} open`;
    if (!view.alsoBefore.includes(name)) return name === "app" ? [`services use ${login} (${open})`] : [];
    return [
      `services should use ${login} (${open})`,
      `${before} still works with its old password (${countOf(sessionsAs(survey, before))} open); retire it with "holdfast security secrets retire ${roleOf(name) ?? name}"`,
    ];
  });
}

export function countOf(sessions: number): string {
  return `${sessions} session${sessions === 1 ? "" : "s"}`;
}

const dayMs = 86_400_000;

function ageOf(ms: number): string {
  return ms < 2 * dayMs
    ? describeSpan(Math.max(0, Math.round(ms / 1000) * 1000))
    : `${Math.floor(ms / dayMs)} days`;
}
