/** Commands for a running lab from another shell: inject a fault, heal, stop. */
import { dirname } from "node:path";
import { regionNames } from "../../lab/layout.ts";
import { breakDisk, type DiskFault, endDiskFaultsBelow, isDisk, isDiskFault } from "../../lab/net/disk.ts";
import { heal as healPlaces } from "../../lab/net/filter.ts";
import { describeNetwork } from "../../lab/net/network.ts";
import { enter } from "../../lab/net/user-namespace.ts";
import { cut, type cutNames } from "../../lab/scenarios/cut.ts";
import { type FoundLab, findLabs, takeDown } from "../../lab/scenarios/labs.ts";
import { exit, reportError } from "../exit.ts";
import { requireLabTools } from "./in-lab.ts";

export const heal = "heal";

interface FaultOptions {
  readonly region?: string;
  readonly to?: string;
  readonly percent?: number;
  readonly upTo?: number;
  readonly for?: number;
  readonly slot?: number;
}

type FaultByHand = (typeof cutNames)[number] | DiskFault["kind"] | typeof heal;

export function injectManualFault(name: FaultByHand, options: FaultOptions): void {
  requireLabTools();
  const labs = findLabs().filter(
    ({ slot, isRunning }) => isRunning && (options.slot === undefined || slot === options.slot),
  );
  const [lab] = labs;
  if (!lab || labs.length > 1)
    return reportError(
      lab
        ? `several labs run here: choose one with --slot ${labs.map(({ slot }) => slot).join(" or ")}`
        : 'no lab runs here; start one with "holdfast test lab up"',
      lab ? exit.refused : exit.unreachable,
    );
  if (lab.state) enter(lab.state);
  const network = describeNetwork(lab.slot, regionNames);
  const { region, to, percent = 5, for: forMs = 30_000 } = options;
  if (name === heal) {
    healPlaces([...network.regions, network.clients]);
    if (lab.state) endDiskFaultsBelow(dirname(lab.state.topologyFile));
    return void process.stdout.write("all network and disk faults are removed\n");
  }
  if (region === undefined) return reportError(`${name} needs --region`, exit.usage);
  if (name === "link" && to === undefined)
    return reportError("link needs --to, the region at the other end", exit.usage);
  try {
    if (isDiskFault(name)) {
      const disk = diskIn(lab, region);
      const requested = name === "disk-slow" ? { kind: name, upTo: options.upTo ?? 2000 } : { kind: name };
      const { text } = breakDisk(disk, requested, forMs);
      return void process.stdout.write(`the disk of ${region} ${text}, for ${forMs / 1000} s\n`);
    }
    const text =
      name === "link"
        ? cut(network, { kind: name, region, to: to ?? "" }, forMs)
        : name === "loss"
          ? cut(network, { kind: name, region, percent }, forMs)
          : cut(network, { kind: name, region }, forMs);
    process.stdout.write(`${text}, for ${forMs / 1000} s\n`);
  } catch (error) {
    reportError((error as Error).message, exit.invalid);
  }
}

/** The directory of the disk of the member in `region`. */
function diskIn({ state }: FoundLab, region: string): string {
  const member = state?.members.find((one) => one.region === region);
  if (!member)
    throw new Error(
      `no member in ${region}; regions with a member: ${state?.members.map((one) => one.region).join(", ")}`,
    );
  const disk = dirname(member.dataDir);
  if (!isDisk(disk))
    throw new Error(
      'the members of this lab have no disks of their own: start a lab with "holdfast test lab up --disks"',
    );
  return disk;
}

export async function endLabs(slot: number | undefined, options: { readonly all?: boolean }): Promise<void> {
  requireLabTools();
  const labs = findLabs();
  const chosen = options.all ? labs : slot === undefined ? labs : labs.filter((lab) => lab.slot === slot);
  if (slot !== undefined && chosen.length === 0)
    return reportError(
      `no lab ${slot}; known labs: ${labs.map((lab) => lab.slot).join(", ") || "none"}`,
      exit.invalid,
    );
  if (!options.all && chosen.length > 1)
    return reportError(
      `there are several labs: ${chosen.map((lab) => lab.slot).join(", ")}; name one, or use --all`,
      exit.refused,
    );
  for (const lab of chosen) {
    try {
      await takeDown(lab);
      process.stdout.write(`lab ${lab.slot} is removed\n`);
    } catch (error) {
      reportError(`lab ${lab.slot}: ${(error as Error).message}; run the command again`, exit.failed);
    }
  }
  if (chosen.length === 0) process.stdout.write("no lab on this machine\n");
}
