/** The crash scenario of alerts. */

import type { AlertRecord } from "../../../src/core/model/notification.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import type { NotificationSender } from "../../../src/ports/messenger.ts";
import { sleep } from "../../../src/runtime/waiting.ts";
import { baseTopology, type Scenario, type Stage } from "./crash-run.ts";
import { brokenHost } from "./host-parts.ts";

/** ALARM-2: the operator is notified of an endpoint that is down, and the record never claims a notification that did not arrive. */
export function alerting(stage: Stage): Scenario {
  const services = baseTopology.services.map((service) => ({
    ...service,
    endpoints: service.endpoints.map((one) => ({ ...one, url: `http://${brokenHost}/${one.region}` })),
  }));
  const notifiers = [{ name: "pager", urgency: "page", to: { kind: "webhook", url: "" } }] as const;
  /** The alerts of which a notification has arrived. */
  const delivered = new Set<string>();
  return {
    topology: { ...baseTopology, services, notifiers },
    prefix: recordKeys.alarm,
    effects(agent, life) {
      const send: NotificationSender["send"] = async ({ alarm }) => {
        if (!life.isAlive()) return { kind: "failed", because: "the agent is dead" };
        stage.step(agent);
        await sleep(agent.clock, 300);
        delivered.add(alarm);
        return { kind: "sent" };
      };
      return { channels: new Map([["pager", { kind: "messenger", messenger: { send } }]]) };
    },
    operate() {},
    missing() {
      const record = stage.read<AlertRecord>(recordKeys.alarm);
      if (!record?.told.pager?.isDone) return `the alert is at ${JSON.stringify(record)}`;
      if (!delivered.has(record.id))
        stage.violate("ALARM-2", "an undelivered notification is marked as sent");
      return "";
    },
  };
}
