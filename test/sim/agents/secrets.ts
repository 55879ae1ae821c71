/** The crash scenario of secret rotation. */
import { recordKeys } from "../../../src/core/model/record.ts";
import type { SecretsRecord } from "../../../src/core/model/secrets.ts";
import type { Secrets } from "../../../src/ports/secrets.ts";
import { baseTopology, type Scenario, type Stage } from "./crash-run.ts";

/** A retried request rotates once, no host saves a secret that the control store lacks, and every host gets it. */
export function secretRotation(stage: Stage, rotations: "one" | "repeated" = "one"): Scenario {
  /** Region -> the change that is on its disk. */
  const saved = new Map<string, SecretsRecord>();
  const stored = () => stage.read<SecretsRecord>(recordKeys.secrets);
  let made = 0;
  return {
    topology: baseTopology,
    prefix: recordKeys.secrets,
    effects(agent, life) {
      const secrets: Partial<Secrets> = {
        get number() {
          return saved.get(agent.region)?.number ?? 0;
        },
        locallyRevoked: [],
        isRestricted: false,
        hasSurplusKeys: false,
        isAuthentic: () => true,
        alsoBefore: [],
        reload: async () => {},
        trust: () => ({ trust: "", keyId: "sim", signature: "0" }),
        prepareChange: async (_next, reported) => ({
          kind: "changed",
          record: { schema: 1, ...reported, at: 0, sealed: `password ${++made}` },
        }),
        async apply(record) {
          if ((stored()?.number ?? 0) <= record.number && record.sealed !== stored()?.sealed)
            stage.violate("secrets", `${agent.region} saves ${record.sealed}, which is not stored`);
          if (life.isAlive()) stage.step(agent);
          if (life.isAlive()) saved.set(agent.region, record);
        },
      };
      return { secrets: secrets as Secrets };
    },
    operate: ({ running, clock }) =>
      running.secrets.change(
        { act: "rotate", name: "replicator", after: 0, by: "operator" },
        clock.timeout(2000),
      ),
    missing() {
      if (rotations === "repeated" && !stored()) return "";
      if (rotations === "one" && 1 < (stored()?.number ?? 0))
        stage.violate("secrets", "one request rotated twice");
      const late = stage.agents.find(
        ({ region }) => !stored() || saved.get(region)?.sealed !== stored()?.sealed,
      );
      return late ? `${late.region} lacks the new password` : "";
    },
  };
}
