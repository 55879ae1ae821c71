#!/bin/sh
# Following state for a directory, with rsync (docs/guide/whole-application.md). Each standby's host pulls from the primary's.
#
#   directory.sh DIRECTORY STATE_DIRECTORY [REGION=SOURCE ...]
#
# STATE_DIRECTORY is this script's own, and must be outside DIRECTORY and its volume. The default source is the same directory on the
# primary's host, over SSH. SOURCE is any other source of rsync, such as files@10.1.0.6:/ or rsync://10.1.0.6/uploads. In a region with
# several hosts, write a member's host, as in its address, instead of REGION.
#
# DIRECTORY/.holdfast-copy has the copy's history, its epoch and its position. The history changes in each failover. A copy with
# another history than the primary's, or a former primary that was never fenced, may be the only one with some files. So it moves
# aside what rsync would delete or overwrite.
set -eu

directory=${1%/}
state=$2
shift 2
marker=$directory/.holdfast-copy
source=${HOLDFAST_PRIMARY_HOST:-}:$directory
for name in "${HOLDFAST_PRIMARY_REGION:-}" "${HOLDFAST_PRIMARY_HOST:-}"; do
  for pair in "$@"; do
    if [ "${pair%%=*}" = "$name" ]; then source=${pair#*=}; fi
  done
done

fail() {
  echo "$*" >&2
  exit 1
}
# save FILE TEXT
save() {
  echo "$2" > "$1.new"
  sync "$1.new"
  mv "$1.new" "$1"
}
random() { cat /proc/sys/kernel/random/uuid; }

[ -w "$directory" ] || fail "$directory does not exist, or $(id -un) cannot write to it"
mkdir -p "$state"
history="" epoch="" position=""
if [ -e "$marker" ]; then read -r history epoch position < "$marker"; fi

if [ "${HOLDFAST_ACTION:?list this command under followingState}" = status ]; then
  role=fenced copied_at="" lag=null aside=""
  if [ -n "$history" ] && [ -e "$state/role" ]; then read -r role copied_at < "$state/role"; fi
  if [ -n "$copied_at" ] && [ "$epoch" = "${HOLDFAST_EPOCH:-$epoch}" ]; then lag=$(($(date +%s) - copied_at + 1)); fi
  if [ -n "$(find "$state/set-aside" ! -type d -print -quit 2> /dev/null)" ]; then aside=$state/set-aside; fi
  printf '{"role":"%s","lagSeconds":%s,"position":"%s","setAside":"%s"}\n' "$role" "$lag" "$position" "$aside"
  exit
fi

# An rsync can outlive an agent that was killed, and must not write to a promoted copy.
exec 8> "$state/lock"
flock 8

case $HOLDFAST_ACTION in
  promote)
    if [ -z "$history" ] && grep -qsx "$HOLDFAST_FAILOVER_EPOCH" "$state/failover-epoch"; then
      fail "$marker is gone, so $directory may be unmounted or emptied. Repair it, or switch over with --allow-state-loss, or delete $state/failover-epoch to keep it as it is"
    fi
    id=${history%/*}
    save "$marker" "${id:-$(random)}/$HOLDFAST_FAILOVER_EPOCH $HOLDFAST_EPOCH open"
    save "$state/failover-epoch" "$HOLDFAST_FAILOVER_EPOCH"
    save "$state/role" primary
    ;;

  fence)
    # Holdfast has stopped the writers. A standby has everything once it has completed an rsync that began after this new position.
    if [ -n "$history" ]; then save "$marker" "$history $epoch $(random)"; fi
    save "$state/role" fenced
    ;;

  rejoin)
    export RSYNC_RSH="${RSYNC_RSH:-ssh -o BatchMode=yes -o ConnectTimeout=5 -o ServerAliveInterval=5 -o ControlMaster=auto -o ControlPersist=10 -o 'ControlPath=$state/%h'}"
    began_at=$(date +%s)
    rsync --timeout=30 --ignore-times "${source%/}/.holdfast-copy" "$state/primary"
    read -r primary_history primary_epoch primary_position < "$state/primary"
    [ "$primary_epoch" = "$HOLDFAST_EPOCH" ] || fail "$source is not the primary's copy of epoch $HOLDFAST_EPOCH"

    # Whole seconds would hide a second change of the same size, as of a Git reference. A directory that has become
    # read-only by mistake must not disable its copy too.
    set -- --archive --no-owner --no-group --chmod=Du+w --force --fsync --modify-window=-1 --timeout=30 --exclude='/.holdfast-copy*' --exclude=/lost+found
    if [ "$history" != "$primary_history" ] || grep -qsx primary "$state/role"; then
      set -- "$@" --backup --backup-dir="$state/set-aside/$(date -u +%FT%H%M%SZ)"
    fi
    # Exit code 24 means that the application deleted a file meanwhile, and 23 that rsync skipped one.
    is_complete=yes
    copy() {
      rsync "$@" "$directory/" || case $? in
        24) ;;
        23) is_complete=no ;;
        *) exit 1 ;;
      esac
    }
    if [ "$primary_position" = open ]; then
      # rsync takes no snapshot. In one pass it could list a repository's objects, and then read a reference to a newer commit. So
      # changed files are read first, and take effect last, after the new files to which they may refer.
      copy "$@" --existing --only-write-batch="$state/changes" "${source%/}/"
      copy "$@" --ignore-existing --delete-delay "${source%/}/"
      copy "$@" --existing --read-batch="$state/changes"
      rm -f "$state/changes" "$state/changes.sh"
    fi
    # Only a plain pass can replace a file with a directory.
    if [ "$primary_position" != open ] || [ $is_complete = no ]; then
      rsync "$@" --delete-delay "${source%/}/" "$directory/" || [ $? -eq 24 ]
    fi
    save "$marker" "$primary_history $primary_epoch $primary_position"
    save "$state/failover-epoch" "$HOLDFAST_FAILOVER_EPOCH"
    save "$state/role" "replica $began_at"
    ;;
esac
