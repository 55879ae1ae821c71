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
# pgbouncer, python3-psycopg, python3-psycopg2, golang-go, golang-github-lib-pq-dev: SQL clients and the services of the guide
# python3-django, ruby-railties, ruby-activerecord, ruby-pg: the examples for read replicas
# patroni, python3-etcd: adoption from Patroni; zsh, fish: shell completion; nginx, wrk: benchmarks
# redis-server: the Valkey recipe, which also runs with Redis; gcc, libc6-dev: an extension that writes its own WAL
# mariadb-server, rsync: the recipes for an external data store and for a directory
# patchelf: a PostgreSQL that takes incremental backups, from Debian 13; Azurite, which emulates Azure Blob Storage, comes from npm
# pgbackrest, and on Debian 12 pg_cron, pg_partman and pgaudit: a DBA's tasks
# seaweedfs (an S3 server), age, helm, grpcurl, Valkey, the AWS CLI and moto come from conda-forge, if micromamba is installed
# --peers: also what the benchmarks compare Holdfast with
# --kubernetes: also a Kubernetes node, Gitea and a base image (1.5 GB), for test/full/kubernetes/
# --lifecycle: also the disks of Debian 12 and 13 hosts that boot systemd (1.2 GB) and Ansible, for test/full/lifecycle/
# --applications: also Django, Celery, Gitea, Garage and an SSH server, for test/full/examples/whole-application/
# --minio: also MinIO, for the archive tests with HOLDFAST_TEST_S3=minio
# --drivers: also the SQL drivers of `lab chaos --drivers`
parts="etcd-server etcd-client postgresql haproxy nginx wrk openssl git systemd man-db iproute2 nftables util-linux perl-base libfaketime"
parts="$parts knot knot-dnsutils bind9 bind9-dnsutils unbound chromium prometheus-alertmanager prometheus pgbouncer python3-psycopg python3-psycopg2 patroni python3-etcd tcpdump caddy zsh fish"
parts="$parts golang-go golang-github-lib-pq-dev redis-server gcc libc6-dev pgbackrest"
parts="$parts python3-django ruby-railties ruby-activerecord ruby-pg"
parts="$parts mariadb-server patchelf rsync"
if grep -qs '^12\.' /etc/debian_version; then
  parts="$parts postgresql-15-cron postgresql-15-partman postgresql-15-pgaudit"
fi

minio=false
applications=false
kubernetes=false
lifecycle=false
for option in "$@"; do
  case $option in
    --peers) parts="$parts gunicorn postgresql-15 pg-auto-failover-cli postgresql-15-auto-failover" ;;
    --drivers) parts="$parts default-jdk-headless libpostgresql-jdbc-java php-cli php-pgsql" ;;
    --applications)
      applications=true
      parts="$parts openssh-server"
      ;;
    --minio) minio=true ;;
    --kubernetes)
      kubernetes=true
      parts="$parts mmdebstrap buildah containerd runc containernetworking-plugins catatonit"
      ;;
    --lifecycle)
      lifecycle=true
      parts="$parts mmdebstrap dpkg-dev ansible-core"
      ;;
    *)
      echo "usage: $0 [--peers] [--kubernetes] [--lifecycle] [--drivers] [--applications] [--minio]" >&2
      exit 2
      ;;
  esac
done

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

# from_conda DIRECTORY PACKAGE[=VERSION]...: installs the packages that the directory lacks.
from_conda() {
  directory=$1
  shift
  missing=""
  for package in "$@"; do
    ls "$directory/conda-meta/${package%=*}"-[0-9]*.json > /dev/null 2>&1 || missing="$missing $package"
  done
  if [ -z "$missing" ]; then
    echo "$* in $directory"
  elif ! command -v micromamba > /dev/null; then
    echo "there is no micromamba, so the tests of these are skipped:$missing" >&2
  elif [ "$(id -u)" -ne 0 ]; then
    echo "only root can install these in $directory:$missing" >&2
    exit 1
  else
    [ -d "$directory/conda-meta" ] && action=install || action=create
    # shellcheck disable=SC2086 # a list of names
    micromamba "$action" -y -q -p "$directory" -c conda-forge $missing ||
      echo "these could not be installed, so their tests are skipped:$missing" >&2
  fi
}

# These two run beside micromamba.
[ -d /opt/holdfast-postgres-debian ] || sh "$(dirname "$0")/install-newer-postgres.sh" /opt/holdfast-postgres-debian ||
  echo "PostgreSQL of Debian 13 could not be installed, so the tests of incremental backups are skipped" >&2 &
# Not a devDependency: it has 235 MB, and its own versions of Microsoft's libraries.
[ -d /opt/holdfast-azurite/node_modules/azurite ] ||
  npm install --prefix /opt/holdfast-azurite --ignore-scripts --no-audit --no-fund --loglevel=error azurite@3.38.0 ||
  echo "Azurite could not be installed, so the tests of Azure are skipped" >&2 &

from_conda /opt/holdfast-parts seaweedfs age kubernetes-helm grpcurl
if $minio; then from_conda /opt/holdfast-parts minio-server minio-client; fi
if $applications; then from_conda /opt/holdfast-applications gitea garage django psycopg gunicorn celery redis-py; fi
from_conda /opt/holdfast-valkey valkey-server
from_conda /opt/holdfast-aws awscli moto
# Major upgrades need a second version with pg_upgrade, which the npm package lacks.
# The full tier also repeats the adapter's suites for 16 and 17.
for major in 18 17 16; do from_conda /opt/holdfast-postgres/$major postgresql=$major; done
wait

image_script=$(dirname "$0")/../test/full/lifecycle/image.sh
for debian in 12 13; do
  if $lifecycle && ! cmp -s "$image_script" /opt/holdfast-hosts/$debian/image.sh; then
    bash "$image_script" /opt/holdfast-hosts/$debian $debian
    cp "$image_script" /opt/holdfast-hosts/$debian/
  fi
done
$kubernetes || exit 0

node_parts=/opt/holdfast-kubernetes
from_conda $node_parts kubernetes-server=1.34 kubernetes-client=1.34 coredns gitea

# A minimal Debian with packages in apt's cache, so that the images build without a registry or a network. Gitea needs git.
cached="postgresql-15 etcd-server etcd-client catatonit ca-certificates curl libatomic1 git"
if [ "$(cat $node_parts/base.packages 2>/dev/null)" != "$cached" ]; then
  sources=/etc/apt/sources.list.d/debian.sources
  [ -e $sources ] || sources=/etc/apt/sources.list
  mmdebstrap --quiet --variant=minbase --skip=cleanup/apt --skip=output/dev \
    --customize-hook="APT_CONFIG=\$MMDEBSTRAP_APT_CONFIG apt-get install -qq --download-only $cached" \
    bookworm $node_parts/base.tar "$sources"
  echo "$cached" > $node_parts/base.packages
fi
