/** Removes the CA keys and admin rights from the witnesses of an existing installation. */
import { join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { Topology } from "../../core/model/topology.ts";
import { userName } from "../../host/accounts.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readToken } from "../../host/token.ts";
import {
  deleteKeysMarkerFile,
  hasPasswordsKey,
  isRestricted,
  isWitness,
} from "../../host/witness-secrets.ts";
import { type ConnectOptions, connect } from "../connect.ts";
import { awaitPropagation, connectToAll, surveyOf } from "./propagation.ts";
import { describeLagging, numberOf, type Survey } from "./survey.ts";

/** Idempotent. Returns the obstacles; if there are any, nothing was changed. */
export async function restrictSecrets(options: ConnectOptions): Promise<readonly string[]> {
  const [connection, allAgents] = [connect(options), connectToAll(options)];
  const survey = await surveyOf(allAgents);
  if (!survey.some(({ view }) => view?.isRestricted)) {
    const obstacles = [...describeLagging(survey), ...survey.flatMap(obstaclesOn)];
    if (obstacles.length > 0) return obstacles;
    // Its topologies lack the admin key's signature, so it could neither continue nor be rolled back.
    const { rollout } = await connection.ask((client) => client.topology());
    if (rollout?.ended === null) return [`topology ${rollout.number} is still being rolled out`];
    const body = { act: "restrict", name: "authority", after: numberOf(survey), by: userName() } as const;
    await connection.ask((client) => client.changeSecrets(body));
  }
  await awaitPropagation(allAgents);
  process.stdout.write(
    "only database hosts can now sign topologies and users, and issue certificates. Make a new recovery kit, and replace the secrets that witnesses had: see docs/guide/tls.md#least-privilege\n",
  );
  return [];
}

function obstaclesOn({ region, view }: Survey[number]): readonly string[] {
  if (view === null) return [];
  return view.staged.map(
    (name) => `${region} has an unfinished rotation: run "holdfast security secrets rotate ${name}"`,
  );
}

/** A witness with `passwords.key` keeps all secrets, unless this is called. */
export function markKeysForDeletion(topology: Topology, host: string, secretsDir: string): void {
  if (isWitness(topology, host) && hasPasswordsKey(secretsDir))
    replaceFile(
      join(secretsDir, deleteKeysMarkerFile),
      "The agent deletes this witness's keys once all hosts have joined.\n",
      0o644,
    );
}

/** For `holdfast security harden`. Hosts are upgraded one at a time, so an obstacle is only a warning. */
export async function hardenSecrets(
  topology: Topology,
  host: string,
  file: string,
  secretsDir: string,
): Promise<void> {
  const tokenFile = join(secretsDir, "token");
  markKeysForDeletion(topology, host, secretsDir);
  if (isRestricted(secretsDir) || readToken(tokenFile) === null) return;
  const obstacles = await restrictSecrets({ topology: file, tokenFile }).catch((error: unknown) => {
    if (error instanceof HoldfastError) return [error.message];
    throw error;
  });
  if (obstacles.length > 0)
    process.stderr.write(
      `warning: witnesses still have the CA's key and can sign topologies:\n  ${obstacles.join("\n  ")}\nAfterwards run "holdfast security secrets restrict" on a database host.\n`,
    );
}
