/**
 * Synchronizes secrets between regions. The agent that changes a secret writes it to the control store,
 * encrypted. Every other agent saves it in its secrets directory, and catches up after an outage.
 */

import type { HoldfastError } from "../../core/model/error-code.ts";
import type { HostName } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import {
  type MemberLogins,
  type RevokedCertificate,
  roleOf,
  type SecretsBody,
  type SecretsRecord,
  type SecretsView,
  type SignedTrust,
} from "../../core/model/secrets.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { Database } from "../../ports/database.ts";
import type { Secrets } from "../../ports/secrets.ts";
import type { StoredRecord } from "../../ports/store.ts";
import { type Refused, refuse } from "../../runtime/problem.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { failureOf, writeUntilKnown } from "../../runtime/writes.ts";
import {
  awaitedBy,
  changeSecrets,
  lacksPassword,
  revokedAlready,
  rolesIn,
  whyOutdated,
} from "./decisions.ts";
import { readSecrets } from "./record.ts";

export interface SecretsController {
  view(): Promise<SecretsView>;
  change(body: SecretsBody, signal: AbortSignal): Promise<SecretsOutcome>;
}

export type SecretsOutcome =
  /**
   * `number` identifies the latest change. `because` says why nothing was changed, and is otherwise empty.
   */
  { readonly kind: "answered"; readonly number: number; readonly because: string } | Refused;

interface SecretsParts {
  readonly secrets: Secrets;
  readonly members: ReadonlyMap<string, { readonly database: Pick<Database, "logins"> }>;
  readonly planes: { trust(notice: SignedTrust, signal: AbortSignal): Promise<readonly string[]> };
  readonly certificates?: { lag(): readonly string[] };
  /**
   * Signs the current routing table with the new key, so that the old one can be retired. Resolves with true
   * on success.
   */
  readonly renewTableSignature: (signal: AbortSignal) => Promise<boolean>;
}

const callTimeoutMs = 1500;

export function startSecrets(
  runtime: Runtime,
  topology: Topology,
  host: HostName,
  parts: SecretsParts,
): SecretsController {
  const { clock, store, log } = runtime;
  const { secrets, members } = parts;
  let latestChange: SecretsRecord | null = null;
  let syncError = "";
  /** The data planes that had not accepted change `number` at the last attempt. */
  let distributed: { readonly number: number; readonly waitsFor: readonly string[] } = {
    number: 0,
    waitsFor: [],
  };

  const setSyncError = (message: string) => {
    if (message !== "" && message !== syncError)
      log("alarm", `this region does not have the current secrets: ${message}`);
    syncError = message;
  };

  const applyLatestChange = async () => {
    const record = latestChange;
    if (record === null || record.number <= secrets.number) return setSyncError("");
    try {
      await secrets.apply(record);
      setSyncError("");
      log("info", `the secrets of "${record.did}" by ${record.by} are in ${secrets.directory} and in use`);
    } catch (error) {
      setSyncError((error as Error).message);
    }
  };
  let applyQueue: Promise<void> = Promise.resolve();
  /** Applies changes sequentially. */
  const enqueueApply = () => {
    applyQueue = applyQueue.then(applyLatestChange);
    return applyQueue;
  };

  const receiveChange = ({ key, value }: Pick<StoredRecord, "key" | "value">): Promise<void> => {
    const record = readSecrets(value);
    if (record === null) log("alarm", `ignored an invalid record: ${key} does not match its schema`);
    else if (!secrets.isAuthentic(record))
      log("alarm", `ignored an invalid record: ${key} is not signed by a database host`);
    else latestChange = record;
    return enqueueApply();
  };

  const loginsOf = async (dataStore: string, member: string): Promise<MemberLogins[]> => {
    const unit = members.get(member);
    if (!unit) return [];
    const unknownLogins = { isPrimary: false, isInForce: null, sessions: {} };
    const logins = await unit.database.logins(callTimeoutMs).catch(() => unknownLogins);
    return [{ member, dataStore, ...logins }];
  };

  const collectLogins = async () => {
    const queries = topology.dataStores.flatMap(({ name, members }) =>
      members.map((member) => loginsOf(name, member.name)),
    );
    return (await Promise.all(queries)).flat();
  };

  /** Sends the secrets to the edges. While an old signing key is still accepted, also signs the table with the new one. */
  const distributeToEdges = async () => {
    if (secrets.number === 0) return;
    const signal = clock.timeout(callTimeoutMs);
    const { number } = secrets;
    const edges = await parts.planes.trust(secrets.trust(), signal);
    const isSigned = !secrets.alsoBefore.includes("signing-key") || (await parts.renewTableSignature(signal));
    const table = isSigned ? [] : ["the routing table still has a signature of the old key"];
    distributed = { number, waitsFor: [...edges, ...table] };
  };

  const waitsFor = (): readonly string[] => {
    if (secrets.hasSurplusKeys) return [`the witness ${host} has not deleted its keys yet`];
    const awaited = awaitedBy(latestChange, [...secrets.staged, ...secrets.alsoBefore]);
    if (awaited === "certificates") return parts.certificates?.lag() ?? [];
    if (awaited === null) return [];
    return distributed.number === secrets.number
      ? distributed.waitsFor
      : [`the edges of ${host} have not received secrets change ${secrets.number} yet`];
  };

  /**
   * Local revocations that are not yet published, by serial number. They are kept here because another
   * region's change may replace the list on disk.
   */
  const revoked = new Map<string, RevokedCertificate>();
  const publishLocalRevocations = async () => {
    for (const { serial, process } of secrets.locallyRevoked) revoked.set(serial, { serial, process });
    if (revoked.size === 0 || syncError !== "") return;
    const body = { act: "revoke", name: "authority", certificates: [...revoked.values()] } as const;
    // Signing a revocation list takes a second on a busy machine.
    const signal = clock.timeout(4 * callTimeoutMs);
    const outcome = await controller.change({ ...body, after: secrets.number, by: `agent ${host}` }, signal);
    if (outcome.kind === "answered" && ["", revokedAlready].includes(outcome.because)) revoked.clear();
  };

  runtime.listeners.add((record) => {
    if (record.key === recordKeys.secrets)
      void runtime.spawn("distributing secrets", () => receiveChange(record).then(distributeToEdges));
  });
  // Reads manual changes of the directory, and retries what failed before.
  runtime.every("reading the secrets", 3000, () =>
    secrets
      .reload()
      .then(enqueueApply)
      .then(publishLocalRevocations)
      .then(distributeToEdges)
      .catch((error: Error) => setSyncError(error.message)),
  );

  const controller: SecretsController = {
    async view() {
      return {
        region: host,
        number: secrets.number,
        last: latestChange,
        problem: syncError,
        folder: secrets.directory,
        secrets: secrets.metadata(),
        login: secrets.login,
        roles: Object.fromEntries(rolesIn(topology).map((role) => [role, secrets.logins[role] ?? role])),
        alsoBefore: secrets.alsoBefore,
        staged: secrets.staged,
        isRestricted: secrets.isRestricted,
        waitsFor: waitsFor(),
        members: await collectLogins(),
      };
    },
    async change(body, signal) {
      if (body.act === "restrict" && body.name !== "authority")
        return refuse(
          "HOLDFAST_REQUEST_INVALID",
          "the restrict action applies only to the secret named authority",
        );
      const role = roleOf(body.name);
      if (role !== null && !rolesIn(topology).includes(role))
        return refuse(
          "HOLDFAST_REQUEST_INVALID",
          `the topology names no role ${role} with two alternating logins; it names: ${rolesIn(topology).join(", ") || "none"}`,
        );
      const found = await store.get(recordKeys.secrets, signal).catch((error: Error) => error);
      if (found instanceof Error)
        return refuse("HOLDFAST_REQUEST_UNAVAILABLE", `the control store does not answer: ${found.message}`);
      if (found !== null) await receiveChange(found);
      const number = Math.max(secrets.number, latestChange?.number ?? 0);
      const conflict =
        syncError === ""
          ? whyOutdated(body.after, number, latestChange)
          : `${host} does not have the latest secrets change: ${syncError}`;
      if (conflict !== null) return refuse("HOLDFAST_REQUEST_CONFLICT", conflict);
      const isFirst = role !== null && lacksPassword(role, await collectLogins());
      let next: Awaited<ReturnType<typeof secrets.prepareChange>>;
      try {
        const { act, name, by, certificates } = body;
        const metadata = { number: number + 1, did: `${act} ${name}`, by };
        next = await secrets.prepareChange(
          (contents, generators, at) =>
            changeSecrets(
              contents,
              { act, name, certificates, isFirst, isOfProcess: !body.isSecretsFile },
              generators,
              metadata.number,
              at,
            ),
          metadata,
          topology.name,
        );
      } catch (error) {
        const { code, message } = error as HoldfastError;
        return refuse(code === "HOLDFAST_REQUEST_NO_KEY" ? code : "HOLDFAST_REQUEST_UNAVAILABLE", message);
      }
      if (next.kind === "unchanged") return { kind: "answered", number, because: next.because };
      const text = JSON.stringify(next.record);
      const outcome = await writeUntilKnown(runtime, recordKeys.secrets, found?.revision ?? 0, text, signal);
      if (outcome.kind === "unknown") return refuse("HOLDFAST_REQUEST_OUTCOME_UNKNOWN", failureOf(outcome));
      if (outcome.kind === "conflict")
        return refuse("HOLDFAST_REQUEST_CONFLICT", "another request changed the secrets concurrently");
      await receiveChange({ key: recordKeys.secrets, value: text });
      await distributeToEdges().catch(() => undefined);
      return { kind: "answered", number: next.record.number, because: "" };
    },
  };
  return controller;
}
