/** What an operator does to the cluster of `node.sh`, in which each region is a namespace. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { databaseAt, eventually, isHealthy, primaryOf, statusAt } from "../../cli/container/containers.ts";

export const root = join(import.meta.dirname, "../../..");
export const chart = join(root, "charts/holdfast");
export const addresses = { west: "10.200.0.1", east: "10.200.0.2", north: "10.200.0.3" };
export const example = (name: string) => join(root, "examples/kubernetes", name);

/** `words` is split at spaces, and `more` is not. */
export async function run(words: string, ...more: readonly string[]): Promise<string> {
  const [command = "", ...args] = words.split(" ");
  return (await promisify(execFile)(command, [...args, ...more], { maxBuffer: 64 << 20 })).stdout.trim();
}

export const kubectl = (region: string, words: string, ...more: readonly string[]) =>
  run(`kubectl -n ${region} ${words}`, ...more);

export const startNode = () => run("sh", join(import.meta.dirname, "node.sh"));

export async function createNamespace(region: string): Promise<void> {
  await run(`kubectl create namespace ${region}`);
  await run(`kubectl label namespace ${region} pod-security.kubernetes.io/enforce=restricted`);
}

export const podField = (region: string, path: string) =>
  kubectl(region, `get pod holdfast-${region}-0 -o jsonpath={${path}}`);

/** For three seconds in a row, because a pod that has returned takes its primary back. */
export async function untilHealthy(directory: string, primary?: string): Promise<void> {
  let since = performance.now();
  await eventually(`${primary ?? "the primary"} is protected`, async () => {
    const views = await Promise.all(
      Object.values(addresses).map((host) => statusAt(host, directory).catch(() => null)),
    );
    if (!views.every((view) => view && isHealthy(view) && (!primary || primaryOf(view) === primary)))
      since = performance.now();
    return since + 3000 < performance.now();
  }).catch(async (error) => {
    await printPods();
    throw error;
  });
}

/** The next scenario replaces the node, and with it the logs. */
async function printPods(): Promise<void> {
  for (const region of Object.keys(addresses)) {
    const pod = `holdfast-${region}-0`;
    for (const command of [`exec ${pod} -- holdfast status`, `logs ${pod} --tail 100`])
      console.log(await kubectl(region, command).catch((error) => error.stdout || error.message));
  }
}

/** As the kernel does at the container's memory limit. */
export async function killContainer(region: string, name: string): Promise<void> {
  const id = await podField(region, `.status.containerStatuses[?(@.name=="${name}")].containerID`);
  await run(`ctr -n k8s.io tasks kill --signal SIGKILL ${id.replace("containerd://", "")}`);
}

export const valuesOf = (directory: string, region: string) =>
  ["values", "secrets"].flatMap((kind) => ["-f", join(directory, `${region}.${kind}.yaml`)]);

export async function helmUpgrade(
  directory: string,
  region: string,
  ...more: readonly string[]
): Promise<void> {
  await run(
    `helm upgrade --install holdfast --timeout 15m -n ${region}`,
    chart,
    ...valuesOf(directory, region),
    ...more,
  );
  await assignAddresses(region);
}

/** As a cloud does for load balancers. kube-proxy serves them, with source NAT. */
export async function assignAddresses(region: string): Promise<void> {
  for (const { metadata, spec, status } of JSON.parse(await kubectl(region, "get services -o json")).items) {
    if (spec.type !== "LoadBalancer" || status.loadBalancer.ingress) continue;
    const assigned = { status: { loadBalancer: { ingress: [{ ip: spec.loadBalancerIP }] } } };
    await kubectl(region, `patch service ${metadata.name} --subresource status -p`, JSON.stringify(assigned));
  }
}

export async function deployGitea(directory: string, region: string): Promise<void> {
  await kubectl(
    region,
    `create secret generic database --from-literal password=${databaseAt("", directory).password}`,
  );
  await kubectl(region, "create --validate=false -f", example("gitea.yaml"));
  await kubectl(region, "rollout status deployment/gitea --timeout 180s");
}

/** Returns the API token of a new user, who owns the organization `shop`. */
export async function setUpGitea(region: string): Promise<string> {
  const user =
    "--username staff --email staff@example.com --random-password --must-change-password=false --access-token";
  const output = await kubectl(region, `exec deployment/gitea -- gitea admin user create ${user}`);
  const token = /\b[0-9a-f]{40}\b/.exec(output)?.[0] ?? "";
  const pod = await kubectl(region, "get pods -l app=gitea -o jsonpath={.items[0].status.podIP}");
  const response = await fetch(`http://${pod}:3000/api/v1/orgs`, {
    method: "POST",
    headers: { authorization: `token ${token}`, "content-type": "application/json" },
    body: JSON.stringify({ username: "shop" }),
  });
  if (!response.ok) throw new Error(`Gitea has refused the organization: ${await response.text()}`);
  return token;
}

/** As `kubectl drain` does for each pod. */
export async function evict(region: string, name: string): Promise<void> {
  writeFileSync(
    "/run/eviction.json",
    JSON.stringify({ apiVersion: "policy/v1", kind: "Eviction", metadata: { name } }),
  );
  await run(`kubectl create --raw /api/v1/namespaces/${region}/pods/${name}/eviction -f /run/eviction.json`);
}

/** Drops all packets between the pods of a region and other pods. The node still reaches them, as that region's own clients would. */
export async function cutOff(region: string): Promise<AsyncDisposable> {
  const pods = await kubectl(
    region,
    "get pods --field-selector status.phase=Running -o jsonpath={.items[*].status.podIP}",
  );
  const inside = `{ ${pods.replaceAll(" ", ", ")} }`;
  const rules = `ip saddr ${inside} ip daddr != ${inside} drop; ip daddr ${inside} ip saddr != ${inside} drop;`;
  await run("nft", `table ip cut { chain forward { type filter hook forward priority -10; ${rules} }; }`);
  return { [Symbol.asyncDispose]: async () => void (await run("nft delete table ip cut")) };
}
