/** The addresses of `bench/lost-region.ts`, and the configuration of its router and resolver. */
export const regions = ["west", "central", "east"];
export const anycast = "198.51.100.1";

export const subnetOf = (region: string) => `10.0.${regions.indexOf(region) + 1}.`;
export const hostOf = (region: string) => `${subnetOf(region)}2`;

/** The router prefers west. */
export const routerConfig = `router id 10.9.0.1;
protocol device {}
protocol bfd {}
protocol kernel { ipv4 { export all; }; }
${regions.map((region, at) => `protocol bgp { local as 64496; neighbor ${hostOf(region)} as 64512; bfd on; ipv4 { import filter { bgp_local_pref = ${300 - at}; accept; }; export none; }; }`).join("\n")}
`;

export const resolverConfig = `server:
  interface: 127.0.0.1
  module-config: "iterator"
  use-syslog: no
  username: ""
  chroot: ""
  pidfile: ""
  local-zone: "." refuse
  local-zone: "shop.test." transparent
stub-zone:
  name: "shop.test"
${regions.map((region) => `  stub-addr: ${hostOf(region)}`).join("\n")}
`;
