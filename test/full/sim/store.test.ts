/** The control store of whole simulated agents passes the contract of the real ones, with its virtual time following the real time. */
import { setTimeout as sleep } from "node:timers/promises";
import { Kernel, millis } from "../../../src/sim/kernel.ts";
import { Network } from "../../../src/sim/network.ts";
import { SharedStore } from "../../../src/sim/shared-store.ts";
import { storeContract } from "../../contract/store.ts";
import { simulatedStore } from "../../sim/agents/store.ts";

storeContract(
  "simulated",
  async () => {
    const [kernel, regions, startedAt] = [new Kernel(1, false), ["west"], performance.now()];
    const network = new Network(kernel, regions, () => 60);
    const shared = new SharedStore({
      kernel,
      network,
      kind: "embedded",
      regions,
      isUp: () => true,
      asText: false,
      onApplied() {},
    });
    const timer = setInterval(() => kernel.run(millis(performance.now() - startedAt)), 1);
    const life = { isAlive: () => true, deliver: (act: () => void) => act() };
    let compacted = 0;
    return {
      module: "",
      spec: null,
      open: async () => simulatedStore({ kernel, shared, region: "west", life, compacted: () => compacted }),
      async lose(forMs) {
        shared.down = true;
        return {
          over: sleep(forMs).then(() => {
            shared.down = false;
          }),
        };
      },
      compact: async () => {
        compacted = shared.revision;
      },
      remove: async () => clearInterval(timer),
    };
  },
  { hasProcesses: false },
);
