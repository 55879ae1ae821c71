/** The fencer's unix socket. A member has one fencer; the socket of a dead one is replaced. */
import { chmodSync, linkSync, mkdirSync, rmSync, statSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { dirname, join } from "node:path";
import { type FencerReply, lineBytesMax, parseRequest } from "../adapters/fencer/wire.ts";
import { HoldfastError } from "../core/model/error-code.ts";
import { version } from "../core/model/version.ts";
import type { MemberFencer, RequestOutcome } from "./member-fencer.ts";

/** An agent keeps one connection open, and a command opens one briefly. */
const connectionsMax = 32;
const unsentBytesMax = 64 * 1024;

/** Rejects with HOLDFAST_FENCER_ALREADY_RUNNING if another fencer has the socket open, even if it is frozen. */
export async function assertNotRunning(path: string): Promise<void> {
  if (await isListening(path)) throw alreadyRunning(path);
}

export async function openSocket(
  path: string,
  fencer: MemberFencer,
  canSeeSingleton: (name: string) => boolean,
): Promise<{ close: () => Promise<void> }> {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on("close", () => sockets.delete(socket));
    serve(socket, { fencer, canSeeSingleton });
  });
  server.maxConnections = connectionsMax;
  // Binds a temporary name and links it: of two fencers that start together, only one gets the final name.
  const temporaryPath = join(dirname(path), `.${process.pid}`);
  rmSync(temporaryPath, { force: true });
  await listen(server, temporaryPath);
  chmodSync(temporaryPath, 0o600);
  const inode = statSync(temporaryPath).ino;
  try {
    await linkSocket(temporaryPath, path);
  } finally {
    rmSync(temporaryPath, { force: true });
  }
  return {
    async close() {
      if (statSync(path, { throwIfNoEntry: false })?.ino === inode) rmSync(path, { force: true });
      const closed = new Promise((done) => server.close(done));
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

async function linkSocket(temporaryPath: string, path: string): Promise<void> {
  for (;;) {
    try {
      linkSync(temporaryPath, path);
      return;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    }
    const found = statSync(path, { throwIfNoEntry: false });
    if (found?.isSocket() === false)
      throw new HoldfastError(
        "HOLDFAST_FILE_UNWRITABLE",
        `cannot listen on ${path}: a ${found.isDirectory() ? "folder" : "file"} with this name exists; move it away, or choose another state directory`,
      );
    const staleInode = found?.ino;
    if (await isListening(path)) throw alreadyRunning(path);
    // Removes only the socket that was found dead.
    if (statSync(path, { throwIfNoEntry: false })?.ino === staleInode) rmSync(path, { force: true });
  }
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(path, () => {
      server.off("error", reject);
      resolve();
    });
  });
}

/** Whether a fencer has the socket open. The kernel accepts connections for a frozen one and refuses them for a dead one. */
function isListening(path: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", (error: NodeJS.ErrnoException) => {
      socket.destroy();
      if (error.code === "ECONNREFUSED" || error.code === "ENOENT") resolve(false);
      // EAGAIN: the queue of connections is full, so the fencer is alive.
      else if (error.code === "EAGAIN") resolve(true);
      else reject(error);
    });
  });
}

function alreadyRunning(path: string): HoldfastError {
  return new HoldfastError(
    "HOLDFAST_FENCER_ALREADY_RUNNING",
    `cannot listen on ${path}: another fencer uses it; leave that one running, or stop it first`,
  );
}

interface RequestContext {
  readonly fencer: MemberFencer;
  readonly canSeeSingleton: (name: string) => boolean;
}

function serve(socket: Socket, context: RequestContext): void {
  let rest = "";
  socket.setEncoding("utf8");
  socket.on("error", () => socket.destroy());
  socket.on("data", (chunk: string) => {
    rest += chunk;
    for (let end = rest.indexOf("\n"); 0 <= end; end = rest.indexOf("\n")) {
      const line = rest.slice(0, end);
      rest = rest.slice(end + 1);
      void respond(line, socket, context);
    }
    if (lineBytesMax < rest.length) socket.destroy();
  });
}

async function respond(line: string, socket: Socket, context: RequestContext): Promise<void> {
  const request = parseRequest(line);
  if (request === null) {
    socket.destroy();
    return;
  }
  const { done, because } = await handleRequest(request, context);
  // Disconnects a client that does not read its responses.
  if (unsentBytesMax < socket.writableLength) socket.destroy();
  if (socket.destroyed) return;
  // `burntEpoch` is the released wire name of `firedEpoch`.
  const { firedEpoch: burntEpoch, ...rest } = context.fencer.state();
  const reply: FencerReply = {
    id: request.id,
    done,
    because,
    version,
    // An agent of 0.9.0 starts no singleton without it.
    reads: ["singletons"],
    state: { ...rest, burntEpoch },
  };
  socket.write(`${JSON.stringify(reply)}\n`);
}

async function handleRequest(
  request: NonNullable<ReturnType<typeof parseRequest>>,
  { fencer, canSeeSingleton }: RequestContext,
): Promise<RequestOutcome> {
  switch (request.ask) {
    case "pet": // The released wire name of a keepalive.
      return fencer.keepAlive(request);
    case "disarm":
      return fencer.disarm(request);
    // Checks that the fencer is armed and can see the named singleton process, so that it could kill it.
    case "guards": {
      const isSeen = canSeeSingleton(request.name);
      const unseen =
        "the fencer cannot see the singleton's process: run the fencer as the same user as the agent, in the same PID namespace";
      const because = fencer.whyNoSingleton(request.epoch) || (isSeen ? "" : unseen);
      return { done: because === "", because };
    }
    case "state":
      return { done: true, because: "" };
    case "unknown":
      return {
        done: false,
        because: `this fencer has version ${version}, which does not support the agent's request; install the same version as the agent, and restart the fencer while its member is a standby`,
      };
    default:
      return request satisfies never;
  }
}
