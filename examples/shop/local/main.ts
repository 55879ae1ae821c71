/** `npm run shop`: runs the shop with a few customers, and injects the faults that you type. */
import { mkdirSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { createInterface } from "node:readline";
import { demoStateFile } from "../../../src/cli/connect.ts";
import { beginSession, scheduleExit, untilAborted } from "../../../src/cli/lab/session.ts";
import { messageOf } from "../../../src/core/model/error-code.ts";
import { runningDemoOf } from "../../../src/lab/net/state-file.ts";
import { type Shop, startShop } from "./deployment.ts";
import { breakLogin, freezeService, killService, loseRegion, type Repair } from "./faults.ts";
import { describeVisits, logIn, startShoppers, type Visit } from "./shoppers.ts";

const help = `Type a command:
  lose REGION      kill every process in eu-west, eu-central or eu-north
  kill SERVICE     kill storefront, login or recommendations everywhere
  freeze SERVICE   make it hang everywhere
  break login      rename its table, as a bad migration would
  repair           undo all faults
  (empty line)     show what customers have got since the last command
  quit             stop the shop and remove its data, as Ctrl-C does`;

const { stop } = beginSession();
const { signal } = stop;
try {
  if (2 < process.argv.length)
    console.log(`Runs the example shop in three local regions. It has no options.\n${help}`);
  else await run();
} catch (error) {
  if (!signal.aborted) console.error(`error: ${messageOf(error)}`);
  process.exitCode = 1;
}
scheduleExit();

async function run(): Promise<void> {
  const stateFile = resolve(demoStateFile);
  const other = runningDemoOf(stateFile);
  if (other !== null) throw new Error(`a shop or demo already runs here as process ${other}: stop it first`);
  mkdirSync(dirname(stateFile), { recursive: true });
  console.log("Starting three regions, each with three services and two databases...");
  await using stack = new AsyncDisposableStack();
  const shop = await startShop(stack, {
    stateFile,
    signal,
    onPage: ({ title }) => console.log(`PAGE ${title}`),
  });
  const { world, token } = shop;
  const running = () => world.layout.regions.filter(({ name }) => world.one(name, "edge").pid !== null);
  const [{ host, ports }] = running().slice(-1) as [ReturnType<typeof running>[number]];
  const visits: Visit[] = [];
  const stopShoppers = startShoppers({
    edges: () => running().map((region) => `http://${region.host}:${region.ports.edge}`),
    cookie: await logIn(`http://${host}:${ports.edge}`),
    perSecond: 10,
    onVisit: (visit) => void (visits.length < 100_000 && visits.push(visit)),
  });
  stack.defer(() => void stopShoppers());
  console.log(`Shop:    http://${host}:${ports.edge}/login?name=ana
Console: http://${host}:${ports.agent}/console/#/services&token=${token}
Status:  npm run -s holdfast -- status
Logs:    ${world.layout.root}/REGION/logs
${help}`);
  const repairs: Repair[] = [];
  for await (const line of createInterface({ input: process.stdin, signal })) {
    if (line.trim() === "quit") return;
    const summary = describeVisits(visits.splice(0));
    console.log(line.trim() === "" ? summary : await execute(line, shop, repairs).catch(messageOf));
  }
  await untilAborted(signal);
}

async function execute(line: string, shop: Shop, repairs: Repair[]): Promise<string> {
  const [command, name = ""] = line.trim().split(/\s+/);
  if (command === "lose") repairs.push(await loseRegion(shop, name));
  else if (command === "kill") repairs.push(killService(shop, name));
  else if (command === "freeze") repairs.push(freezeService(shop, name));
  else if (command === "break" && name === "login") repairs.push(await breakLogin(shop));
  else if (command === "repair") while (0 < repairs.length) await repairs.pop()?.(signal);
  else return help;
  return "done";
}
