/** Addresses and directories must be unique per host, not per file. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compile } from "./text.ts";

interface Place {
  readonly agent: string;
  readonly http?: string;
  readonly admin?: string;
  readonly tcp?: string;
  readonly stateDir?: string;
}

const etcd =
  "{ etcd: { endpoints: ['http://10.0.0.1:2379', 'http://10.0.0.2:2379', 'http://10.0.0.3:2379'] } }";

/** A region with one edge for each address. */
function topology(store: string, places: readonly Place[]): string {
  const head = (kind: string, name: string) =>
    `apiVersion: holdfast/v1\nkind: ${kind}\nmetadata: { name: ${name} }\nspec:`;
  return [
    `${head("Topology", "shop")} { store: ${store} }`,
    ...places.flatMap(
      ({ agent, http = "0.0.0.0:8080", admin = "127.0.0.1:7480", tcp, stateDir = "/var/e" }, at) => [
        `${head("Region", `r${at}`)} { jurisdiction: eu, agent: "${agent}" }`,
        `${head("Edge", `e${at}`)} { region: r${at}, http: "${http}", admin: "${admin}", stateDir: ${stateDir}${tcp ? `, tcp: { db: "${tcp}" }` : ""} }`,
      ],
    ),
    `${head("DataStore", "db")} { members: [{ name: m, region: r0, address: "10.0.9.9:1", gate: "10.0.9.9:2", dataDir: /m }] }`,
  ].join("\n---\n");
}

function messages(store: string, places: readonly Place[]): readonly string[] {
  const compiled = compile(topology(store, places));
  return compiled.kind === "valid" ? [] : compiled.problems.map(({ message }) => message);
}

test("edges on different hosts may use the same addresses and state directory", () => {
  const hosts = ["10.0.0.1", "10.0.0.2", "db.example"];
  const places = hosts.map((host) => ({ agent: `${host}:7400`, tcp: "127.0.0.1:5433" }));
  assert.deepEqual(messages(etcd, places), []);
  // The edges' own hosts distinguish them too.
  const behind = hosts.map((host) => ({ agent: "10.0.0.1:7400", admin: `${host}:7480` }));
  assert.deepEqual(messages(etcd, behind), [
    "the address 10.0.0.1:7400 is used twice",
    "the address 10.0.0.1:7400 is used twice",
  ]);
});

test("two processes on one host cannot share an address or directory, however it is spelled", () => {
  const one = { agent: "10.0.0.1:7400" };
  const other = { agent: "10.0.0.1:7401", http: "0.0.0.0:8081", admin: "127.0.0.1:7481", stateDir: "/var/f" };
  assert.deepEqual(messages(etcd, [one, other]), []);
  const rows: readonly (readonly [change: Partial<Place>, message: string])[] = [
    [{ http: "0.0.0.0:8080" }, "the address 0.0.0.0:8080 is used twice"],
    [{ admin: "localhost:7480" }, "the address localhost:7480 is used twice"],
    [{ stateDir: "/var/e" }, "the directory /var/e on 10.0.0.1 is used twice"],
  ];
  for (const [change, message] of rows)
    assert.deepEqual(messages(etcd, [one, { ...other, ...change }]), [message]);
});

test("a wildcard address may share a port with a specific one, as in containers, and an edge's directory may contain a member's", () => {
  const one = { agent: "10.0.0.1:7400", stateDir: "/" };
  assert.deepEqual(messages(etcd, [one]), [], "an edge at 127.0.0.1, a member at 10.0.9.9 below its folder");
  assert.deepEqual(messages(etcd, [{ ...one, http: "0.0.0.0:7400" }]), []);
});

test("with the embedded store, all regions count as one host", () => {
  const places = ["10.0.0.1:7400", "10.0.0.2:7400"].map((agent, at) => ({ agent, stateDir: `/var/${at}` }));
  assert.deepEqual(messages("{ embedded: {} }", places), [
    "the address 0.0.0.0:8080 is used twice",
    "the address 127.0.0.1:7480 is used twice",
  ]);
});
