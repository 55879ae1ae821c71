/** The example topologies for tests, and functions that edit them. */

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { type Compiled, compileTopology } from "../../../src/core/config/spec.ts";
import type { Topology } from "../../../src/core/model/topology.ts";

const folder = new URL("../../../examples/topologies/", import.meta.url);
export const exampleNames = [
  "three-regions.yaml",
  "two-regions-and-witness.yaml",
  "sovereignty.yaml",
] as const;

export function exampleText(name: (typeof exampleNames)[number] | "hosts-and-zones.yaml"): string {
  return readFileSync(new URL(name, folder), "utf8");
}

export function sha256(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}

export function compile(text: string, baseDir = "/srv/holdfast"): Compiled {
  return compileTopology({ text, file: "holdfast.yaml", baseDir }, sha256);
}

export function topologyOf(text: string): Topology {
  const compiled = compile(text);
  if (compiled.kind === "valid") return compiled.topology;
  throw new Error(
    compiled.problems.map(({ line, message, hint }) => `${line}: ${message}; ${hint}`).join("\n"),
  );
}

/** Replaces the first `from`, which must exist: an edit without effect would prove nothing. */
export function edit(text: string, from: string, to: string): string {
  if (!text.includes(from)) throw new Error(`not in the text: ${from}`);
  return text.replace(from, () => to);
}

/** Removes the document with this name. */
export function dropDocument(text: string, name: string): string {
  const documents = text.split("---\n");
  const left = documents.filter((document) => !document.includes(`metadata:\n  name: ${name}\n`));
  if (left.length !== documents.length - 1) throw new Error(`not one document in the text: ${name}`);
  return left.join("---\n");
}

/** Three voting hosts in west, and east without a vote. */
export const twoRegionsText = `apiVersion: holdfast/v1
kind: Topology
metadata: { name: shop }
spec:
  store: { etcd: { endpoints: ["https://10.1.1.5:2379", "https://10.1.2.5:2379", "https://10.1.3.5:2379"] } }
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: west }
spec:
  jurisdiction: eu
  hosts:
    - { name: west, zone: a, agent: "10.1.1.5:7400" }
    - { name: west-b, zone: b, agent: "10.1.2.5:7400" }
    - { name: west-c, zone: c, agent: "10.1.3.5:7400" }
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: east }
spec: { jurisdiction: eu, votes: false, agent: "[2001:db8::5]:7400" }
`;
