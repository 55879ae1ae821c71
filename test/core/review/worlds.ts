/** Three-region situations as an agent sees them, and the text that describes them. */
import type { OutlookView } from "../../../src/core/model/review/recent.ts";
import type {
  DataStoreView,
  MemberView,
  RegionView,
  ServiceView,
  StatusView,
} from "../../../src/core/model/status.ts";
import { summarizeSituation } from "../../../src/core/review/situation.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";

export const region = (name: string, more: Partial<RegionView> = {}): RegionView => ({
  name,
  state: "active",
  agentAlive: true,
  beatMsAgo: 400,
  sees: {},
  agent: `http://${name}.example:7400`,
  ...more,
});
export const member = (name: string, of: string, more: Partial<MemberView> = {}): MemberView => ({
  name,
  region: of,
  state: "standby",
  role: "standby",
  lagBytes: 0,
  position: 9,
  epoch: 3,
  streaming: true,
  sealed: false,
  freePercent: 70,
  ...more,
});
export const store: DataStoreView = {
  name: "orders",
  epoch: 3,
  phase: "committed",
  holder: "pg-east",
  leaseLeftMs: 900,
  frozen: false,
  primary: { member: "pg-east", region: "east" },
  durable: { acknowledgements: 1, standbys: ["pg-north"] },
  members: [
    member("pg-west", "west", { streaming: false }),
    member("pg-east", "east", { role: "primary", state: "primary" }),
    member("pg-north", "north"),
  ],
  takeover: { region: "north", needs: "nothing", text: "north takes over" },
  holding: "",
};
export const regions = [region("west"), region("east"), region("north")];
export const whole = { ...statusView, dataStores: [{ ...store, members: store.members.slice(1) }], regions };
export const unprotected = { region: null, needs: "repair", text: "no member can take over" } as const;
/** West is lost, and no standby could take over from east. */
export const lost = {
  ...whole,
  dataStores: whole.dataStores.map((one) => ({ ...one, takeover: unprotected })),
  regions: [region("west", { agentAlive: false, beatMsAgo: 90_000 }), ...regions.slice(1)],
};
/** A service in west that east cannot reach. */
export const shop: ServiceView = {
  name: "shop",
  mode: "rw",
  level: 0,
  levelName: "",
  levels: 0,
  order: null,
  targets: ["west", "east"],
  down: [{ region: "west", seenBy: ["east"] }],
};
export const outlook = (): OutlookView => ({
  regions: [
    { region: "west", severity: "gone", writesWithinMs: null, effects: ["that region serves nothing now"] },
    { region: "east", severity: "down", writesWithinMs: null, effects: ["writes to orders stop"] },
  ],
});
export const about = (view: StatusView) => summarizeSituation(view, outlook);
/** The healthy data store. */
export const led = whole.dataStores[0] as DataStoreView;
