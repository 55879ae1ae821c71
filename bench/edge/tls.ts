/**
 * The cost of TLS at an edge: mutual TLS between processes, which client requests do not use, and HTTPS for
 * clients, compared with HAProxy.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createCa, issueLeaf } from "../../src/adapters/system/certificate-authority.ts";
import { makeCertificate } from "../../test/edge/parts/certificates.ts";
import { benchTable, startEdge } from "../shared/edge.ts";
import { type Compared, measureInTurn, type Subject } from "./in-turn.ts";
import { startHaproxy, startOrigin } from "./proxies.ts";

const edgeCore = "0";

export async function measureTls(
  folder: string,
  times: { readonly seconds: number; readonly rounds: number },
): Promise<readonly Compared[]> {
  const { certFile, keyFile } = makeCertificate(folder, "clients", ["localhost"]);
  const pemFile = join(folder, "both.pem");
  writeFileSync(pemFile, readFileSync(certFile, "utf8") + readFileSync(keyFile, "utf8"));
  const authority = await createCa("bench");
  const identity = { topology: "bench", region: "west", role: "edge", name: "edge-west" } as const;
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] }, Date.now());
  const first = { leaf: key + certificate, authorities: authority.certificate, revoked: "" };

  const running: { stop(): Promise<void> }[] = [];
  try {
    const origin = await startOrigin(folder);
    running.push(origin);
    const start = async (name: string, config: Readonly<Record<string, unknown>>) => {
      const edge = await startEdge(join(folder, name), { core: edgeCore, config });
      running.push(edge);
      await edge.apply(benchTable({ west: origin.port, central: origin.port }));
      return edge;
    };
    const plain = await start("plain", {});
    const withTls = await start("tls", {
      processTls: { topology: "bench", agents: ["west"], first },
      tls: { listen: { host: "127.0.0.1", port: 0 }, certificates: [{ certFile, keyFile }] },
    });
    const haproxy = await startHaproxy(folder, origin.port, pemFile);
    running.push(haproxy);
    const subjects: readonly Subject[] = [
      { name: "edge http", url: `http://127.0.0.1:${plain.httpPort}/`, pid: plain.pid },
      {
        name: "edge http, certificates between processes",
        url: `http://127.0.0.1:${withTls.httpPort}/`,
        pid: withTls.pid,
      },
      { name: "edge https", url: `https://127.0.0.1:${withTls.httpsPort}/`, pid: withTls.pid },
      { name: "haproxy http", url: haproxy.http, pid: haproxy.pid },
      { name: "haproxy https", url: haproxy.https, pid: haproxy.pid },
    ];
    return await measureInTurn(subjects, times);
  } finally {
    for (const each of running.reverse()) await each.stop();
  }
}
