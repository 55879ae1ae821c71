/** `holdfast secrets`: shows and changes the secrets of all regions while services, agents and PostgreSQL run. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { Argument, type Command } from "commander";
import { SecretsDirectory } from "../../adapters/adapters.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import {
  manuallyRetired,
  roleOf,
  type SecretName,
  type SecretsBody,
  type SecretsView,
  secretNames,
  stagedNames,
} from "../../core/model/secrets.ts";
import { userName } from "../../host/accounts.ts";
import { agentCommand, type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, exitWith, fail, reportError } from "../exit.ts";
import { secretsDir } from "../host-options.ts";
import { withQueueOption } from "../operations.ts";
import { print, printJson } from "../output/print.ts";
import { awaitPropagation, connectToAll, requireSurvey, surveyOf } from "../secrets/propagation.ts";
import { restrictSecrets } from "../secrets/restrict.ts";
import {
  countOf,
  describeLagging,
  describePendingPassword,
  hasAppRole,
  loginsOf,
  newestOf,
  numberOf,
  renderSurvey,
  type Survey,
  sessionsAs,
} from "../secrets/survey.ts";

export interface ChangeOptions extends ConnectOptions {
  readonly wait: boolean;
  readonly force?: boolean;
}

interface FetchOptions extends ConnectOptions {
  readonly secretsDir: string;
}

export function register(program: Command): void {
  const secrets = program
    .command("secrets")
    .description("show the age of passwords and keys, and replace them while the system runs");
  agentCommand(secrets, "status", { isDefault: true })
    .description(
      "show the age of each secret, regions with a different one, and clients that still use the old one",
    )
    .option("--json", "print the agents' responses as JSON")
    .action(status);
  agentCommand(secrets, "rotate")
    .description("replace a secret in all regions, without a restart or a failed login")
    .addArgument(new Argument("<secret>", `a role of the topology, or one of: ${secretNames.join(", ")}`))
    .option("--no-wait", "do not wait until all regions have the new secret")
    .action((name: string, options: ChangeOptions) => change("rotate", secretOf(name), options));
  const retire = agentCommand(secrets, "retire")
    .description("stop accepting the old secret after a rotation, once no client uses it")
    .addArgument(new Argument("<secret>", `a role of the topology, or one of: ${manuallyRetired.join(", ")}`))
    .option("--no-wait", "do not wait until all regions refuse the old secret")
    .option("--force", "retire it even if clients still use it. Open sessions stay; the next login fails");
  withQueueOption(retire).action((name: string, options: ChangeOptions) =>
    change("retire", secretOf(name), options),
  );
  agentCommand(secrets, "restrict")
    .description(
      "remove the CA keys from witnesses, and revoke their right to sign changes to the topology and users",
    )
    .action(async (options: ConnectOptions) => {
      const obstacles = await restrictSecrets(options);
      if (obstacles.length > 0) reportError(`${obstacles.join("\n")}\nNothing was changed.`, exit.refused);
    });
  agentCommand(secrets, "fetch")
    .description("update the secrets directory of a host without an agent, such as a backup host")
    .addOption(
      secretsDir(
        "directory to update; it must be a copy of a region's secrets directory, with its holdfast.key",
      ),
    )
    .action(fetchSecrets);
  secrets
    .command("generate")
    .description("generate each host's secrets file for an unattended installation; it contacts no host")
    .argument("<file>", "topology file")
    .requiredOption("--out <dir>", "directory for the files; a later run keeps its keys")
    .action(async (file: string, { out }: { readonly out: string }) => {
      await (await import("../unattended/generate.ts")).generateSecrets(file, out);
    });
}

/** Any other name is that of a role. */
function secretOf(name: string): SecretName {
  return secretNames.find((known) => known === name) ?? `role:${name}`;
}

async function status(options: ConnectOptions): Promise<void> {
  const connection = connect(options);
  const survey = await surveyOf(connection);
  const waitsFor = describeLagging(survey);
  const regions = survey.map(({ region, view, because }) => ({
    region,
    because,
    view: view && unsealed(view),
  }));
  if (options.json) printJson({ waitsFor, regions });
  else print(renderSurvey(survey, Date.now()));
  if (survey.every(({ view }) => view === null)) exitWith(exit.unreachable);
  else exitWith(waitsFor.length === 0 ? exit.ok : exit.failed);
}

/** Removes the sealed value, which is of no use to a reader. */
function unsealed<T extends { readonly last: { readonly sealed: string } | null }>({ last, ...view }: T) {
  const { sealed: _, ...told } = last ?? { sealed: "" };
  return { ...view, last: last && told };
}

export async function change(
  act: SecretsBody["act"],
  name: SecretName,
  options: ChangeOptions,
): Promise<void> {
  const connection = connect(options);
  const allAgents = connectToAll(options);
  const survey = await requireSurvey(allAgents);
  if (name === "app" && !hasAppRole(survey))
    return reportError(
      "this cluster has no role app, only roles of its own: rotate one that the topology names, or change its password with ALTER ROLE",
      exit.refused,
    );
  requireChangeable(act, name, survey);
  const isRepeated = newestOf(survey)?.did === `${act} ${name}`;
  const hasOld = survey.some(({ view }) => view?.alsoBefore.includes(name));
  const refused = act === "retire" && hasOld && !isRepeated ? retirementBlocker(name, survey, options) : null;
  if (refused !== null) return reportError(refused, exit.refused);
  const pendingIn = stagedNames.some((one) => one === name) ? describeLagging : describePendingPassword;
  // A repeated command continues an unfinished change, and starts no second one.
  const isResuming = isRepeated && pendingIn(survey).length > 0;
  if (!isResuming) await requestChange(connection, act, name, survey);
  // The request is sent regardless, so that the agent authorizes and audits it.
  const shown = roleOf(name) ?? name;
  if (act === "retire" && !hasOld && !isRepeated)
    return reportError(
      `the current ${shown} stays valid; to replace it: holdfast security secrets rotate ${shown}`,
      exit.refused,
    );
  if (act === "rotate" && hasOld && !isRepeated)
    return reportError(
      `finish the last rotation first: holdfast security secrets retire ${shown}`,
      exit.refused,
    );
  if (!options.wait) {
    process.stdout.write(
      `the change is in progress; "holdfast security secrets status" shows its progress\n`,
    );
    return;
  }
  let after = await awaitPropagation(allAgents, pendingIn);
  // Every region accepts the new secret, so it can be used.
  if (act === "rotate" && after.some(({ view }) => view?.staged.includes(name))) {
    await requestChange(connection, act, name, after);
    after = await awaitPropagation(allAgents);
  }
  process.stdout.write(`${whatNow(act, name, after)}\n`);
}

function requireChangeable(act: SecretsBody["act"], name: SecretName, survey: Survey): void {
  const role = roleOf(name);
  if (role === null) {
    if (act === "rotate" || manuallyRetired.some((one) => one === name)) return;
    fail(`${name} has no old password to retire: only agents use it`, exit.invalid);
  }
  const old = survey.find(({ view }) => view !== null && view.roles === undefined);
  if (old) fail(`the agent of ${old.region} cannot change ${role}: update it`, exit.refused);
  const roles = [...new Set(survey.flatMap(({ view }) => Object.keys(view?.roles ?? {})))];
  const names = [...(act === "rotate" ? secretNames : manuallyRetired), ...roles].join(", ");
  if (!roles.includes(role)) fail(`there is no secret ${role}; known secrets: ${names}`, exit.invalid);
}

async function requestChange(
  connection: Connection,
  act: SecretsBody["act"],
  name: SecretName,
  survey: Survey,
): Promise<void> {
  const body = { act, name, after: numberOf(survey), by: userName() };
  const isPassword = !stagedNames.some((one) => one === name);
  const hasPasswords = (view: SecretsView) => view.secrets.some((secret) => secret.name === "holdfast");
  const mayMeetWitness = isPassword && survey.some(({ view }) => view !== null && !hasPasswords(view));
  const { because } = await connection.ask(async (client) => {
    // This code makes the client try the next agent.
    if (mayMeetWitness && !hasPasswords(await client.secrets()))
      throw new HoldfastError(
        "HOLDFAST_AGENT_UNREACHABLE",
        "it is a witness, which has no passwords to change",
      );
    return client.changeSecrets(body);
  });
  if (because !== "") process.stderr.write(`nothing changed: ${because}\n`);
}

/** Why the old secret cannot be retired yet, or null if it can. */
function retirementBlocker(name: SecretName, survey: Survey, { force }: ChangeOptions): string | null {
  if (force) return null;
  if (name === "app" || roleOf(name) !== null) {
    const { login, before } = loginsOf(name, survey);
    const open = sessionsAs(survey, before);
    return open === 0
      ? null
      : `${countOf(open)} still ${open === 1 ? "uses" : "use"} ${before}: move the services to ${login} first ("holdfast traffic sessions" names the clients); with --force PostgreSQL refuses their next login`;
  }
  const lags = describeLagging(survey);
  if (lags.length > 0) return `the old ${name} is still in use:\n  ${lags.join("\n  ")}`;
  if (name === "token" && survey.some(({ view }) => view?.isTokenOld))
    return 'this command itself still uses the old token: update the directory of its --token-file first ("holdfast security secrets fetch")';
  return null;
}

function whatNow(act: SecretsBody["act"], name: SecretName, survey: Survey): string {
  const view = survey.find((each) => each.view !== null)?.view;
  const directory = view?.folder ?? "/etc/holdfast/secrets";
  if (name === "authority") {
    if (act === "retire") return "certificates of the old CA are refused now";
    return view?.alsoBefore.includes(name)
      ? "all processes have certificates of the new CA, and those of the old one are still accepted. To refuse the old ones:\n  holdfast security secrets retire authority"
      : 'every region has the CA: its processes get their certificates within seconds, and refuse plain text as soon as all have one ("holdfast security tls")';
  }
  if (name === "token" || name === "signing-key") {
    if (act === "retire") return `agents and edges now refuse the old ${name}`;
    const others =
      name === "token"
        ? `Update scripts that call agents with the new token in ${join(directory, "token")}. On hosts without an agent run "holdfast security secrets fetch".`
        : 'On hosts that have the secrets directory but no agent, run "holdfast security secrets fetch".';
    return `all agents and edges use the new ${name}, and still accept the old one.\n\n${others} Then:\n  holdfast security secrets retire ${name}`;
  }
  const role = roleOf(name);
  if (name !== "app" && role === null) return `${name} has a new password in all regions`;
  const { login, before } = loginsOf(name, survey);
  const file = join(directory, role === null ? "postgres.json" : "roles.json");
  if (act === "rotate" && !view?.alsoBefore.includes(name))
    return `${login} has its first password: "${login}" in ${file}, on any host with a database`;
  if (act === "retire") return `PostgreSQL now refuses the old password of ${before}; services use ${login}`;
  return `${login} can log in, with the same rights as ${before}, which still works.

Move your services, one after the other, to
  user      ${login}
  password  "${login}" in ${file}, on any host with a database
"holdfast security secrets" counts the sessions that still use ${before}. When there are none:
  holdfast security secrets retire ${role ?? name}`;
}

async function fetchSecrets(options: FetchOptions): Promise<void> {
  const connection = connect(options);
  const { secretsDir } = options;
  if (!existsSync(join(secretsDir, "holdfast.key")))
    return reportError(
      `there is no holdfast.key in ${secretsDir}: copy the whole directory from a region once; from then on this command keeps it up to date`,
      exit.invalid,
    );
  const newest = newestOf(await requireSurvey(connection));
  const directory = new SecretsDirectory(secretsDir);
  if (newest === null || newest.number <= directory.number) {
    process.stdout.write(`${secretsDir} has the newest secrets\n`);
    return;
  }
  await directory.apply({ schema: 1, ...newest });
  process.stdout.write(`${secretsDir} has the newest secrets now ("${newest.did}" by ${newest.by})\n`);
}
