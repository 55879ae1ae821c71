#!/bin/bash
# image.sh DIRECTORY: builds the disk of a Debian 12 host, and two offline apt repositories. scripts/install-test-parts.sh runs it.
#   disk/          systemd, and PostgreSQL's large libraries, which would take most of each installation's time
#   apt/release/   the oldest PostgreSQL 15 that Debian offers, and etcd
#   apt/updates/   the newest PostgreSQL 15
set -euo pipefail
directory=$1 disk=$1/disk
rm -rf "$disk" "$directory/apt"
mkdir -p "$directory"/apt/{release/partial,updates}

sources=/etc/apt/sources.list.d/debian.sources
[ -e $sources ] || sources=/etc/apt/sources.list
mmdebstrap --quiet --variant=minbase --skip=output/dev --dpkgopt=force-unsafe-io \
  --include=systemd,systemd-sysv,procps,iproute2,tzdata,ssl-cert,locales,perl,ucf,libllvm14,libxslt1.1,age bookworm "$disk" $sources

oldest=$(apt-cache madison postgresql-15 | awk '{ print $3 }' | sort -V | head -1)
apt-get install -qq --download-only --no-install-recommends -o Dir::State::status="$disk/var/lib/dpkg/status" \
  -o Dir::Cache::archives="$directory/apt/release" postgresql {postgresql-15,postgresql-client-15}="$oldest" etcd-server etcd-client
(cd "$directory/apt/updates" && apt-get download -qq -o APT::Sandbox::User=root postgresql-15 postgresql-client-15)
for repository in "$directory"/apt/*; do
  cd "$repository"
  # apt would decode the escaped colon of an epoch.
  for file in *%*; do [ ! -e "$file" ] || mv "$file" "${file//%/_}"; done
  dpkg-scanpackages . > Packages 2> /dev/null
done
rm -f "$disk"/etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/apt/release ./' > "$disk/etc/apt/sources.list"
: > "$disk/etc/resolv.conf"

# These units configure the kernel or the hardware, or do unrelated work in the background.
for unit in systemd-{sysctl,modules-load,binfmt,random-seed}.service proc-sys-fs-binfmt_misc.automount console-getty.service getty.target \
  {apt-daily,apt-daily-upgrade,fstrim,e2scrub_all}.timer e2scrub_reap.service systemd-journald-audit.socket \
  sys-kernel-{debug,tracing,config}.mount sys-fs-fuse-connections.mount dev-hugepages.mount; do
  ln -sf /dev/null "$disk/etc/systemd/system/$unit"
done
