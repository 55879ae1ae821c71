/** The status of each simulated agent, and the notifications that the agents' own rules would send. */
import { withAccount } from "../../agent/status/outlook.ts";
import { shownStatus } from "../../agent/status/view.ts";
import type { AlertRecord, NotificationMessage, Notifier } from "../../core/model/notification.ts";
import type { StatusView } from "../../core/model/status.ts";
import {
  hasLastedLongEnough,
  markedSent,
  nextAlertStep,
  withAcknowledgement,
} from "../../core/review/alert.ts";
import { watch } from "../../core/review/changes.ts";
import { type Contact, isSender, nextContact } from "../../features/alerts/decisions.ts";
import type { Micros } from "../../sim/kernel.ts";
import type { Site } from "../../sim/world.ts";
import type { TabletopWorld } from "./world.ts";

export interface Page {
  readonly at: Micros;
  /** Null if the topology has no receiver, so that the page is only hypothetical. */
  readonly to: string | null;
  readonly message: NotificationMessage;
}

interface AgentMemory {
  readonly life: number;
  watched: ReturnType<typeof watch>["next"] | null;
  contact: Contact;
  alert: AlertRecord | null;
}

const missingPager: Notifier = { name: "pager", urgency: "page", to: { kind: "webhook", url: "" } };
/** Loss is averaged over this time. */
const linkWindowMs = 10_000;

export class Pager {
  readonly pages: Page[] = [];
  readonly #world: TabletopWorld;
  readonly #agents = new Map<Site, AgentMemory>();
  /** When a beacon last arrived, by `FROM TO`. */
  readonly #heardAt = new Map<string, Micros>();
  /** The alert in the control store. */
  #stored: AlertRecord | null = null;

  constructor(world: TabletopWorld) {
    this.#world = world;
  }

  /** Returns null if the agent does not respond. */
  statusOf(site: Site): StatusView | null {
    const view = this.#viewOf(site);
    return view && withAccount(this.#world.topology, view);
  }

  isUnacknowledged(): boolean {
    return [...this.#agents.values()].some(({ alert }) => alert?.closedAt === null && !alert.acknowledged);
  }

  acknowledge(by: string): void {
    const change = (alert: AlertRecord | null, wall: number) => alert && withAcknowledgement(alert, by, wall);
    for (const [{ host }, memory] of this.#agents) memory.alert = change(memory.alert, host.wallMs());
    this.#stored = change(this.#stored, this.#world.siteList[0]?.host.wallMs() ?? 0);
  }

  /** Call it twice a second, like the loop of `features/alerts/controller.ts`. */
  tick(): void {
    const { siteList, network, kernel, cutOff } = this.#world;
    for (const from of siteList.filter(({ agent }) => agent.process.running))
      for (const to of siteList)
        if (network.reaches(from.region, to.region))
          this.#heardAt.set(`${from.region} ${to.region}`, kernel.now);
    // A host that is cut off reaches no receiver either.
    for (const site of siteList.filter(({ region }) => !cutOff.has(region))) {
      const view = this.#viewOf(site);
      if (view?.routing && view.storeSeenMsAgo !== null) this.#notify(site, view);
    }
  }

  #silenceMs(from: string, to: string): number {
    return (this.#world.kernel.now - (this.#heardAt.get(`${from} ${to}`) ?? 0)) / 1000;
  }

  #viewOf({ agent: { state, process }, host, region }: Site): StatusView | null {
    if (!state || !process.running) return null;
    const links = this.#world.siteList
      .filter((other) => other.region !== region)
      .map(({ region: from }) => {
        const lostPercent = Math.min(100, Math.round((100 * this.#silenceMs(from, region)) / linkWindowMs));
        return { from, to: region, lostPercent, roundTripMs: null, isBad: false };
      });
    return shownStatus(state, {
      clock: { now: () => host.monotonicMs() },
      store: {},
      links: () => links,
      silence: (other) => this.#silenceMs(other, region),
    });
  }

  #notify(site: Site, view: StatusView): void {
    const { topology, kernel } = this.#world;
    const { region: self, host, agent } = site;
    const [now, wall, { life }] = [host.monotonicMs(), Math.floor(host.wallMs()), agent.process];
    const known = this.#agents.get(site);
    const memory =
      known?.life === life
        ? known
        : { life, watched: null, contact: { lostAt: null, settledAt: 0 }, alert: null };
    this.#agents.set(site, memory);
    memory.watched = watch(memory.watched, view, wall).next;
    memory.contact = nextContact(memory.contact, view.isStoreLost === true, now);
    const alarm = (view.isStoreLost ? memory.alert : (this.#stored ?? memory.alert)) ?? undefined;
    memory.alert = alarm ?? null;
    const silenceMs = (other: string) => this.#silenceMs(other, self);
    if (!isSender(self, { ...memory.contact, topology, view, alarm, now, silenceMs })) return;

    const { record, due } = nextAlertStep(memory.alert, {
      now: wall,
      self,
      view,
      link: "",
      notifiers: topology.notifiers?.length ? topology.notifiers : [missingPager],
      activeConditions: [...memory.watched.activeConditions.values()].filter(({ condition, since }) =>
        hasLastedLongEnough(condition, wall - since),
      ),
    });
    let alert = record ?? memory.alert;
    for (const { notifier, notice: message } of due) {
      alert = alert && (markedSent(alert, notifier.name, alert.told[notifier.name]?.number ?? 0) ?? alert);
      this.pages.push({ at: kernel.now, to: notifier === missingPager ? null : notifier.name, message });
    }
    memory.alert = alert;
    if (!view.isStoreLost) this.#stored = alert;
  }
}
