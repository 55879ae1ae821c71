/** A lost host has its own processors in production. In the lab it shares those of the survivors, so it gets a lower priority. */
import { writeFileSync } from "node:fs";
import { textIn } from "../../host/files/best-effort.ts";
import { leadsSession } from "../../host/priority.ts";
import { type Network, processesIn } from "./network.ts";
import { isRootOfMachine } from "./user-namespace.ts";

/** The `nice` value of a session with a third of an ordinary one's weight. On a machine with idle time, it delays nothing. */
const yielding = 5;
/** The `nice` value of the fencer. It keeps that value, because a late fencer would look like a second writer. */
const fencer = -20;

/** Lowers the priority of every session on these hosts, until the returned function is called. Without root it does nothing. */
export function yieldCpu({ record, regions }: Network, hosts: readonly string[]): () => void {
  const namespaces = regions.filter(({ name }) => hosts.includes(name)).map(({ namespace }) => namespace);
  const lowered = (isRootOfMachine() ? processesIn({ ...record, namespaces }) : [])
    .filter((pid) => leadsSession(pid))
    .map((pid) => ({ pid, nice: sessionNiceOf(pid) }))
    .filter(({ nice }) => fencer < nice && nice < yielding);
  for (const { pid } of lowered) setSessionNice(pid, yielding);
  return () => {
    for (const { pid, nice } of lowered) if (sessionNiceOf(pid) === yielding) setSessionNice(pid, nice);
  };
}

/** NaN if the process has exited. */
export function sessionNiceOf(pid: number): number {
  return Number(/nice (-?\d+)/.exec(textIn(`/proc/${pid}/autogroup`))?.[1]);
}

function setSessionNice(pid: number, nice: number): void {
  try {
    writeFileSync(`/proc/${pid}/autogroup`, String(nice));
  } catch {
    // The process has exited.
  }
}
