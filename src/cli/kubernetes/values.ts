/** The two values files of a region: one for version control, and one with its secrets. */
import { isMap, parseDocument, stringify } from "yaml";
import { issueFirstCertificates } from "../../agent/process/keys/issuer.ts";
import { readSecretsBundleFor } from "../../agent/process/secrets-bundle.ts";
import type { Topology } from "../../core/model/topology.ts";
import { secretSeparator } from "../container/mounted-secrets.ts";
import { defaultConfigDir, filesIn } from "../setup/host.ts";
import type { Pod } from "./pods.ts";

interface RegionValues {
  readonly region: string;
  readonly pods: readonly Pod[];
  /** The text of holdfast.yaml. */
  readonly topology: string;
  /** Defaults to the image in the existing file. */
  readonly image: string | undefined;
}

const newFile = `# Values of the Holdfast chart. Add your own: "holdfast config kubernetes" replaces only what it takes from holdfast.yaml.
image: ""
`;

/** Keeps the operator's values and comments in `existing`. */
export function updateValues(
  existing: string | null,
  { region, pods, topology, image }: RegionValues,
):
  | { readonly kind: "updated"; readonly text: string }
  | { readonly kind: "invalid"; readonly because: string } {
  const document = parseDocument(existing?.trim() ? existing : newFile);
  const [error] = document.errors;
  if (error || !isMap(document.contents))
    return { kind: "invalid", because: error?.message ?? "it must be a map of values" };
  if (image !== undefined) document.set("image", image);
  if (!document.get("image"))
    return {
      kind: "invalid",
      because: "it needs an image: pass --image with the one that you built from the Containerfile",
    };
  document.set("region", region);
  const hosts = document.get("hosts");
  if (isMap(hosts))
    hosts.items = hosts.items.filter(
      ({ key, value }) => isMap(value) && pods.some(({ name }) => name === String(key)),
    );
  else document.delete("hosts");
  for (const { name, values } of pods)
    for (const [key, value] of Object.entries(values))
      if (value === undefined) document.deleteIn(["hosts", name, key]);
      else document.setIn(["hosts", name, key], value);
  document.set("topology", topology);
  // Helm reads YAML 1.1, in which a region named "no" is a boolean.
  document.setSchema("1.2", { compat: "yaml-1.1" });
  return { kind: "updated", text: document.toString({ lineWidth: 0 }) };
}

export async function secretValues(
  topology: Topology,
  pods: readonly Pod[],
  secretsDir: string,
): Promise<string> {
  const values: { secrets?: object; hostSecrets?: object } = {};
  for (const { name, values: pod } of pods) {
    const files = Object.entries({
      ...readSecretsBundleFor(topology, name, secretsDir, filesIn(defaultConfigDir).secrets),
      ...(await issueFirstCertificates(topology, name, secretsDir)),
    });
    const secret = Object.fromEntries(
      files.map(([file, text]) => [file.replaceAll("/", secretSeparator), text]),
    );
    if (pod.ownSecret) values.hostSecrets = { ...values.hostSecrets, [name]: secret };
    else values.secrets = secret;
  }
  return `# Generated from secrets/. Keep it out of version control.\n${stringify(values, { lineWidth: 0, compat: "yaml-1.1", sortMapEntries: true })}`;
}
