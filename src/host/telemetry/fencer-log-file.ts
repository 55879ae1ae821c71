/** The file through which a fencer hands its log to its agent, beside the socket that both know (LOGS-1). */
export function fencerLogFile(socket: string): string {
  return socket.replace(/(\.sock)?$/, ".log");
}
