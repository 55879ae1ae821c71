/** All commands, in their groups: for the command line itself, and for what is made of it (completion, man pages). */
import type { Command } from "commander";
import { addManual } from "./manual.ts";

/** As `--help` shows them. Only the file of the command that is asked for is loaded: all of them are 700 modules. */
export const groups = {
  "Begin:": {
    dev: () => import("./commands/dev.ts"),
    demo: () => import("./commands/demo.ts"),
    init: () => import("./commands/init.ts"),
    invite: () => import("./commands/invite.ts"),
    join: () => import("./commands/join.ts"),
  },
  "See how it is:": {
    status: () => import("./commands/status.ts"),
    console: () => import("./commands/console.ts"),
    readiness: () => import("./commands/readiness.ts"),
    incidents: () => import("./commands/incidents.ts"),
    review: () => import("./commands/review.ts"),
    routers: () => import("./commands/routers.ts"),
    sessions: () => import("./commands/sessions.ts"),
    probe: () => import("./commands/probe.ts"),
    doctor: () => import("./commands/doctor.ts"),
  },
  "Move a primary:": {
    switchover: () => import("./commands/switchover.ts"),
    failback: () => import("./commands/failback.ts"),
    approve: () => import("./commands/approve.ts"),
    failover: () => import("./commands/failover.ts"),
  },
  "Look after an alarm:": {
    acknowledge: () => import("./commands/acknowledge.ts"),
    settle: () => import("./commands/settle.ts"),
    lost: () => import("./commands/lost.ts"),
    notify: () => import("./commands/notify.ts"),
    degrade: () => import("./commands/degrade.ts"),
  },
  "Work on hosts:": {
    drain: () => import("./commands/drain.ts"),
    undrain: () => import("./commands/undrain.ts"),
    maintenance: () => import("./commands/maintenance.ts"),
    plan: () => import("./commands/plan.ts"),
    upgrade: () => import("./commands/upgrade.ts"),
    restart: () => import("./commands/restart.ts"),
    reseed: () => import("./commands/reseed.ts"),
    backup: () => import("./commands/backup.ts"),
    restore: () => import("./commands/restore.ts"),
    kit: () => import("./commands/kit.ts"),
  },
  "Change it while it runs:": {
    apply: () => import("./commands/apply.ts"),
    diff: () => import("./commands/diff.ts"),
    validate: () => import("./commands/validate.ts"),
    check: () => import("./commands/check.ts"),
    schema: () => import("./commands/schema.ts"),
    slo: () => import("./commands/slo.ts"),
  },
  "Bring a database that you have:": {
    adopt: () => import("./commands/adopt.ts"),
    release: () => import("./commands/release.ts"),
  },
  "People and secrets:": {
    people: () => import("./commands/people.ts"),
    login: () => import("./commands/login.ts"),
    logout: () => import("./commands/logout.ts"),
    whoami: () => import("./commands/whoami.ts"),
    confirm: () => import("./commands/confirm.ts"),
    audit: () => import("./commands/audit.ts"),
    "break-glass": () => import("./commands/break-glass.ts"),
    secrets: () => import("./commands/secrets.ts"),
    trust: () => import("./commands/trust.ts"),
  },
  "Rehearse and explain:": {
    practice: () => import("./commands/practice.ts"),
    drill: () => import("./commands/drill.ts"),
    evidence: () => import("./commands/evidence.ts"),
    lab: () => import("./commands/lab.ts"),
    replay: () => import("./commands/replay.ts"),
    sim: () => import("./commands/sim.ts"),
  },
  "Processes of a host:": {
    run: () => import("./commands/run.ts"),
    harden: () => import("./commands/harden.ts"),
    uninstall: () => import("./commands/uninstall.ts"),
    units: () => import("./commands/units.ts"),
    agent: () => import("./commands/agent.ts"),
    edge: () => import("./commands/edge.ts"),
    fencer: () => import("./commands/fencer.ts"),
    store: () => import("./commands/store.ts"),
    completion: () => import("./commands/completion.ts"),
  },
} as const;

/** Adds the wanted commands, or all. */
export async function registerIn(
  program: Command,
  isWanted: (name: string) => boolean = () => true,
): Promise<void> {
  for (const [heading, group] of Object.entries(groups)) {
    program.commandsGroup(heading);
    for (const [name, load] of Object.entries(group)) if (isWanted(name)) (await load()).register(program);
  }
  addManual(program.commands);
}
