#!/bin/sh
# Installs the Debian parts that tests of real parts need. As root, on Debian 12 or later; changes nothing else, and
# nothing at all when they are there. PostgreSQL comes with `npm ci`.
set -eu

# Only the integration and full tiers need them:
# etcd-server, etcd-client, haproxy: their adapters, and hosts that are set up with init and join
# postgresql: a version beside the one that npm brings, and its client programs
# openssl: certificates of other tools; systemd, man-db: the units and the Debian package
# iproute2, nftables, util-linux, perl-base, libfaketime, tcpdump: the network lab
# knot, bind9, unbound and their tools: DNS; caddy: a CA that speaks ACME
# chromium: the console; prometheus, prometheus-alertmanager: alert rules and notifications
# pgbouncer, python3-psycopg2, golang-go, golang-github-lib-pq-dev: SQL clients and the services of the guide
# patroni, python3-etcd: adoption from Patroni; zsh, fish: shell completion; nginx, wrk: benchmarks
# redis-server: the Valkey recipe, which also runs with Redis
# seaweedfs (an S3 server) and age come from conda-forge, if micromamba is installed
# --peers: also what the benchmarks compare Holdfast with
parts="etcd-server etcd-client postgresql haproxy nginx wrk openssl git systemd man-db iproute2 nftables util-linux perl-base libfaketime"
parts="$parts knot knot-dnsutils bind9 bind9-dnsutils unbound chromium prometheus-alertmanager prometheus pgbouncer python3-psycopg2 patroni python3-etcd tcpdump caddy zsh fish"
parts="$parts golang-go golang-github-lib-pq-dev redis-server"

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
# Major upgrades need a second version with pg_upgrade, which the npm package lacks.
if [ ! -x /opt/holdfast-postgres/18/bin/pg_upgrade ]; then
  micromamba create -y -q -p /opt/holdfast-postgres/18 -c conda-forge postgresql=18 ||
    echo "PostgreSQL 18 could not be installed with micromamba, and the tests of major upgrades are skipped" >&2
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
