/** The addresses of a DNS alias while some of its lookups fail. */
import assert from "node:assert/strict";
import type { Resolver } from "node:dns/promises";
import { test } from "node:test";
import { formatIpv6, types } from "../../../src/core/dns/record.ts";
import { originOf } from "../../../src/core/dns/service-zone.ts";
import { Aliases } from "../../../src/edge/dns/aliases.ts";
import { zoneConfig } from "./parts/zone.ts";

function failing(code: string): Promise<never> {
  return Promise.reject(Object.assign(new Error(code), { code }));
}

test("an address family keeps its addresses after a timeout, and loses them after NODATA", async () => {
  let old = () => Promise.resolve(["192.0.2.1"]);
  let young = () => Promise.resolve(["2001:db8::1"]);
  const resolver = { resolve4: () => old(), resolve6: () => young() } as unknown as Resolver;
  const aliases = new Aliases({ "@": "cdn.example.net" }, originOf(zoneConfig), () => undefined, resolver);
  const shown = async () => {
    await aliases.refresh();
    return aliases.records.map(({ type, data }) => {
      const bytes = Array.from(data, (character) => character.charCodeAt(0));
      return type === types.A ? bytes.join(".") : formatIpv6(bytes);
    });
  };
  try {
    assert.deepEqual(await shown(), ["192.0.2.1", "2001:db8::1"]);
    old = () => failing("ETIMEOUT");
    young = () => Promise.resolve(["2001:db8::2"]);
    assert.deepEqual(await shown(), ["192.0.2.1", "2001:db8::2"]);
    old = () => Promise.resolve(["192.0.2.3"]);
    young = () => failing("ENODATA");
    assert.deepEqual(await shown(), ["192.0.2.3"]);
    // A name without any address would give an empty response.
    old = () => failing("ENOTFOUND");
    assert.deepEqual(await shown(), ["192.0.2.3"]);
  } finally {
    aliases.close();
  }
});
