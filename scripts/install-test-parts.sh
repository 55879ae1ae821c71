#!/bin/sh
# Installs the Debian parts that tests of real parts need. As root, on Debian 12 or later; changes nothing else, and
# nothing at all when they are there. PostgreSQL comes with `npm ci`.
set -eu

# etcd-server, etcd-client: test/adapters/etcd (a cluster of three on loopback, started by the tests themselves)
# etcd-server and postgresql: also test/cli/join (hosts that are set up with them)
# openssl: test/adapters/etcd (certificates); git: test/tidy.test.ts
# iproute2, nftables, util-linux (nsenter, unshare, setpriv), perl-base: test/lab/net, `holdfast lab`
# postgresql: a version beside the one that npm brings (test/full/adapters/postgres/server/binaries.test.ts)
# systemd: judges the units (test/integration/cli/units.test.ts); man-db: reads those of test/full/cli/debian-package.test.ts
# libfaketime: wall clocks that are wrong in test/lab/net and in scenarios
# haproxy: test/adapters/haproxy; haproxy, nginx and wrk: bench/edge.ts; nginx: bench/cache.ts, bench/smuggling.ts
# knot and bind9 (secondaries), knot-dnsutils (kdig), bind9-dnsutils (dig, nsupdate), unbound (a resolver that validates): test/edge/dns
# chromium: test/console; prometheus-alertmanager: test/adapters/notify; prometheus (promtool): test/monitoring
# pgbouncer, python3-psycopg2: test/full/edge/sql/pools.test.ts
# caddy: an authority that speaks ACME (test/integration/edge/acme/authority.test.ts)
# tcpdump: what passes between regions (test/full/lab/net/traffic.test.ts)
# golang-go, golang-github-lib-pq-dev, python3-psycopg2: the services of the guide (test/full/sdk/service-page.test.ts)
# patroni, python3-etcd, with postgresql: test/full/adapters/postgres/adopt/from-patroni.test.ts
# zsh, fish: complete the command line (test/full/cli/completion.test.ts)
# seaweedfs (a store that speaks S3: test/adapters/objects) and age (test/adapters/objects/age.test.ts) come from conda-forge, where
#   micromamba is
# --peers: what bench/peers.ts and bench/dns.ts compare with as well
parts="etcd-server etcd-client postgresql haproxy nginx wrk openssl git systemd man-db iproute2 nftables util-linux perl-base libfaketime"
parts="$parts knot knot-dnsutils bind9 bind9-dnsutils unbound chromium prometheus-alertmanager prometheus pgbouncer python3-psycopg2 patroni python3-etcd tcpdump caddy zsh fish"
parts="$parts golang-go golang-github-lib-pq-dev"

if [ "${1:-}" = --peers ]; then
  parts="$parts postgresql-15 pg-auto-failover-cli postgresql-15-auto-failover"
  parts="$parts gdnsd dnsperf pgbackrest"
fi

is_there() {
  [ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]
}

if ! command -v dpkg-query >/dev/null; then
  echo "this is no Debian: install these in its own way: $parts" >&2
  exit 1
fi
missing=""
for part in $parts; do
  is_there "$part" || missing="$missing $part"
done

if [ -n "$missing" ]; then
  if [ "$(id -u)" -ne 0 ]; then
    echo "only root can install these:$missing" >&2
    exit 1
  fi
  echo "installing:$missing"
  # A package may start its service at once; tests start their own.
  policy=/usr/sbin/policy-rc.d
  if [ ! -e "$policy" ]; then
    printf '#!/bin/sh\nexit 101\n' > "$policy"
    chmod 755 "$policy"
    trap 'rm -f "$policy"' EXIT
  fi
  export DEBIAN_FRONTEND=noninteractive
  # shellcheck disable=SC2086 # a list of names
  { apt-get update -qq && apt-get install -y -qq --no-install-recommends $missing; } < /dev/null
fi
for part in $parts; do
  dpkg-query -W -f '${Package} ${Version}\n' "$part"
done

parts_folder=/opt/holdfast-parts
if [ -x "$parts_folder/bin/weed" ]; then
  echo "seaweedfs and age in $parts_folder"
elif ! command -v micromamba > /dev/null; then
  echo "seaweedfs and age are left out, and their tests skipped: there is no micromamba" >&2
elif [ "$(id -u)" -ne 0 ]; then
  echo "only root can install seaweedfs and age in $parts_folder" >&2
  exit 1
else
  micromamba create -y -q -p "$parts_folder" -c conda-forge seaweedfs age ||
    echo "seaweedfs and age could not be installed, and their tests are skipped" >&2
fi
