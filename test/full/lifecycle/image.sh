#!/bin/bash
# image.sh DIRECTORY VERSION: builds the disk of a host with Debian 12 or 13, and its offline apt repositories.
# scripts/install-test-parts.sh runs it.
#   disk/          systemd, and PostgreSQL's large libraries, which would take most of each installation's time
#   apt/release/   the oldest build of its PostgreSQL that this Debian offers, etcd, and what the package depends on
#   apt/updates/   the newest build
#   apt/python/    what Ansible needs on a host
set -euo pipefail
directory=$1 disk=$1/disk
case $2 in
  12) suite=bookworm major=15 llvm=14 ;;
  13) suite=trixie major=17 llvm=19 ;;
  *) echo "there is no image for Debian $2" >&2 && exit 2 ;;
esac
rm -rf "$directory"
mkdir -p "$directory"/apt/{release/partial,updates,python/partial} "$directory/lists/partial"

# This machine's mirrors, for the other suite.
own=/etc/apt/sources.list.d/debian.sources
[ -e $own ] || own=/etc/apt/sources.list
sources=$directory/$(basename $own)
sed "s/$(. /etc/os-release && echo "$VERSION_CODENAME")/$suite/g" $own > "$sources"
mmdebstrap --quiet --variant=minbase --skip=output/dev --dpkgopt=force-unsafe-io \
  --include=systemd,systemd-sysv,procps,iproute2,tzdata,ssl-cert,locales,perl,ucf,libllvm$llvm,libxslt1.1,age $suite "$disk" "$sources"

apt=(-qq -o Dir::Etc::sourcelist=- -o Dir::Etc::sourceparts="$directory" -o Dir::State::lists="$directory/lists"
  -o Dir::State::status="$disk/var/lib/dpkg/status" -o Dir::Cache="$directory/lists" -o APT::Sandbox::User=root)
download() { apt-get "${apt[@]}" -o Dir::Cache::archives="$directory/apt/$1" install --download-only --no-install-recommends "${@:2}"; }
apt-get "${apt[@]}" update
oldest=$(apt-cache "${apt[@]}" madison postgresql-$major | awk '{ print $3 }' | sort -V | head -1)
download release postgresql postgresql{,-client}-$major="$oldest" etcd-server etcd-client libatomic1
download python python3
(cd "$directory/apt/updates" && apt-get "${apt[@]}" download postgresql{,-client}-$major)
rm -r "$directory/lists" "$sources"
for repository in "$directory"/apt/{release,updates}; do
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
