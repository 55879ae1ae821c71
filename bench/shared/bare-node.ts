/** A Node process that only sends itself ten datagrams a second. Waking up is most of an idle process's cost, and differs between machines. */
import { type ChildProcess, spawn } from "node:child_process";

const program = `const socket = require("node:dgram").createSocket("udp4").on("message", (bytes) => JSON.parse(bytes));
  const send = () => socket.send(JSON.stringify({ at: Date.now() }), socket.address().port, "127.0.0.1");
  socket.bind(0, "127.0.0.1", () => setInterval(send, 100));`;

export const startBareNode = (): ChildProcess =>
  spawn(process.execPath, ["-e", program], { stdio: "ignore" });
