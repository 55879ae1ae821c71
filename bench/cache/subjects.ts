/** The caches under test, and the test suite's own origin behind them. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { freePort } from "../../src/adapters/system/free-port.ts";
import { benchTable, startEdge } from "../shared/edge.ts";
import { startNginx } from "../shared/nginx.ts";
import { end, untilAnswers } from "../shared/server.ts";

export interface Subject {
  readonly name: string;
  readonly url: string;
  stop(): Promise<void>;
}

const requestNumber = new URL("./request-number.ts", import.meta.url).href;

export async function startService(folder: string, packages: string) {
  const port = await freePort();
  const child = spawn(process.execPath, ["--import", requestNumber, "server/server.mjs"], {
    cwd: join(packages, "node_modules/http-cache-tests"),
    env: {
      ...process.env,
      npm_config_protocol: "http",
      npm_config_port: String(port),
      npm_config_pidfile: join(folder, "service.pid"),
    },
    // The origin logs every path that it does not know.
    stdio: ["ignore", "ignore", "inherit"],
  });
  await untilAnswers(port);
  return { port, stop: () => end(child) };
}

export async function startEdgeSubject(folder: string, servicePort: number): Promise<Subject> {
  // A hundred concurrent tests and deliberate refusals would otherwise lower the edge's adaptive limit.
  const concurrency = { least: 512, most: 512 };
  const edge = await startEdge(folder, { config: { cache: true, concurrency } });
  // One region: with two, a request without a response would be retried, which some tests count as a failure.
  const rules = { staleMaxMs: 60_000, holdMaxMs: 1000 };
  await edge.apply(benchTable({ west: servicePort, rules }));
  return { name: "edge", url: `http://127.0.0.1:${edge.httpPort}`, stop: () => edge.stop() };
}

/**
 * nginx at its most conservative: `use_stale` for the cases that the edge covers too, and revalidation on.
 */
export async function startNginxSubject(folder: string, servicePort: number): Promise<Subject> {
  const place = join(folder, "nginx-cache");
  const { port, stop } = await startNginx({
    folder: place,
    http: `proxy_cache_path ${place}/cache levels=1:2 keys_zone=bench:8m max_size=64m inactive=600m;`,
    server: `location / {
      proxy_pass http://127.0.0.1:${servicePort};
      proxy_http_version 1.1;
      proxy_set_header Connection "";
      proxy_cache bench;
      proxy_cache_revalidate on;
      proxy_cache_use_stale error timeout invalid_header http_500 http_502 http_503 http_504;
    }`,
  });
  return { name: "nginx", url: `http://127.0.0.1:${port}`, stop };
}
