/** Makes a process collect its garbage on request. Until a collection, garbage looks like a leak. */

/** A process without a handler ignores this signal. */
export const collectSignal = "SIGURG";

/** Options of Node, which an edge passes on to its workers. */
export const collectOnSignal = [
  "--expose-gc",
  `--import=data:text/javascript,process.on("${collectSignal}",()=>gc())`,
];
