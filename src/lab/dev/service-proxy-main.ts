/** The entry point of a service proxy: `node service-proxy-main.ts CONFIGURATION_JSON`. */
import { ServiceProxy, type ServiceProxyConfig } from "./service-proxy.ts";

await new ServiceProxy(JSON.parse(process.argv[2] ?? "{}") as ServiceProxyConfig).listen();
process.stdout.write('{"ready":true}\n');
