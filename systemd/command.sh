#!/bin/bash
# command.sh DIRECTORY PROGRAM [ARGUMENT...]: the main process of the unit that runs a command of commands.yaml under its account.
# Its input is a connection from the agent. When the connection closes, this script kills its process group, and systemd kills the
# rest of the cgroup. The other end is src/adapters/system/command-unit.ts.
#
#   agent                  this script
#   HOLDFAST_KEY=value     exports it; the agent can set no other variable
#   run TOKEN              runs the command, and responds with: output, TOKEN, the end of its errors, a line "TOKEN STATUS"
#   singleton MARKER       creates MARKER in the unit's runtime directory, responds with "ready", and runs the command after "start"
#   stop                   sends SIGTERM
exec 9<&0 < /dev/null

while IFS= read -r line <&9 || exit 2; [[ $line =~ ^HOLDFAST_[A-Z0-9_]+= ]]; do export "${line?}"; done
[[ $line =~ ^(run|singleton)\ ([a-z0-9][a-z0-9.-]*)$ ]] || exit 2
mode=${BASH_REMATCH[1]} word=${BASH_REMATCH[2]}

# Bash would let a background process ignore SIGINT and SIGQUIT.
become() {
  trap - INT QUIT TERM
  unset RUNTIME_DIRECTORY
  cd -- "$1" && exec "${@:2}"
}

# sed stops at the status, because a daemon that the command has started may keep the pipe open.
run() {
  trap '' TERM
  trailer=$({ (become "$@") 2>&1 >&9; printf '\n%s %s\n' "$word" $?; } | sed "/^$word /q" | tail -c 400)
  printf '%s%s\n' "$word" "$trailer" >&9
}

# Only the command's first process gets SIGTERM, so that a worker can let its children finish their jobs.
singleton() {
  trap : TERM
  trap 'kill -TERM $!; interrupted=1' USR1
  become "$@" &
  while interrupted=; wait $!; status=$?; [ "$interrupted" ]; do :; done
  echo "holdfast: the command exited with status $status"
}

stop() {
  trap : TERM
  if [ "$mode" = run ]; then kill -TERM -- -$$; else kill -USR1 $!; fi
}

if [ "$mode" = singleton ]; then
  : > "${RUNTIME_DIRECTORY:?}/$word" && echo ready >&9 && read -r line <&9 && [ "$line" = start ] || exit 2
fi
# Without the wait, systemd would log after each run that it has killed the subshell.
trap 'wait; kill -KILL -- -$$' USR2
{ "$mode" "$@"; kill -USR2 $$; } &
trap stop TERM
# A signal or the timeout gives a status above 128. The timeout runs a trap whose signal came just before read blocked.
while :; do
  if read -r -t 2 _ <&9; then stop; elif (($? <= 128)); then break; fi
done
kill -KILL -- -$$
