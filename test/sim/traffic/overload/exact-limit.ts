/**
 * A reference for the edges: one balancer for all regions that knows the workers, the routes that need none, and all unfinished work.
 * It gives each worker one request, and serves the newest waiting one first.
 */
import type { Server } from "./server.ts";
import type { Start } from "./simulation.ts";

export const startExactLimit: Start = (world, servers, time) => {
  const jobsMax = world.server === "unbounded" ? Number.POSITIVE_INFINITY : world.workers;
  const waiting: ((server: Server) => void)[] = [];
  const dispatch = (): void => {
    for (;;) {
      const free = servers.filter(({ isListening, jobs }) => isListening && jobs < jobsMax);
      const [server] = free.sort((a, b) => a.jobs - b.jobs);
      if (server === undefined || waiting.length === 0) return;
      waiting.pop()!(server);
    }
  };
  for (const server of servers) server.onFinished = () => void time.after(0, dispatch);
  return (region, user, respond) => {
    let isOpen = true;
    let close = (): void => undefined;
    const send = (server: Server): void => {
      if (isOpen) close = server.send(region, user, () => isOpen && respond(200));
    };
    if (user.kind === "file" || user.kind === "long-poll") send(servers[region * world.instances]!);
    else waiting.push(send);
    dispatch();
    return () => {
      isOpen = false;
      close();
    };
  };
};
