/** Process that answers every DNS question at ADDRESS with no records: `empty-dns-main.ts ADDRESS MILLISECONDS`. */
import { createSocket } from "node:dgram";
import { emptyDnsResponse } from "./host-names.ts";

const [address, forMs] = process.argv.slice(2);
const server = createSocket("udp4");
server.on("message", (question, from) => server.send(emptyDnsResponse(question), from.port, from.address));
server.bind(53, address, () => process.stdout.write("listening\n"));
// It ends also if the lab has died (SAFE-15).
setTimeout(() => process.exit(), Number(forMs));
