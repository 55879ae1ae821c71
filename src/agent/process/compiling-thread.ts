/** Compiles one large topology, in a thread that then exits (`compileInThread`). */
import { parentPort, workerData } from "node:worker_threads";
import { compileFor } from "./stored-topology.ts";

const { file, text } = workerData as { readonly file: string; readonly text: string };
parentPort?.postMessage(compileFor(file, text));
