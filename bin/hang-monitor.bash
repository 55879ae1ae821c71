# hang-monitor.bash PID NAME INTERVAL CHECKS TICKS: kills a process that hangs. src/host/hang-monitor.ts starts it, and has the rules.
# Each line on standard input is a heartbeat, and lists the process's workers. Only builtins run, so waiting starts no process.
pid=$1 name=$2 interval=$3 idle_checks_max=$4 busy_ticks_max=$5
printf hang-monitor 2> /dev/null > /proc/self/comm

# Sets state, parent and ticks (the CPU time) for the main thread of a process. See proc(5).
inspect() {
  local stat
  read -r stat 2> /dev/null < "/proc/$1/task/$1/stat" || return
  set -- ${stat##*) }
  state=$1 parent=$2 ticks=$((${12} + ${13}))
}

reason= first_ticks= workers=
until [[ $reason ]]; do
  if read -r -t "$interval" line; then
    workers=$line first_ticks=
    continue
  elif (($? <= 128)); then
    exit 0 # The pipe is closed, so the process has exited.
  fi
  inspect "$pid" || continue
  [[ $first_ticks ]] || first_ticks=$ticks last_ticks=$ticks idle_checks=0
  if [[ $state == [ST] ]] && ((ticks == last_ticks)); then ((idle_checks++)); else idle_checks=0; fi
  last_ticks=$ticks
  ((idle_checks < idle_checks_max)) || reason='it is stopped or blocked'
  ((ticks - first_ticks < busy_ticks_max)) || reason='it uses the CPU without handling events'
done

# The log may be what blocks the process, so the kill does not wait for this line.
echo "$name (process $pid) hangs: $reason; killing it, so that it is restarted" >&2 &
sleep 0.1
for worker in $workers; do
  inspect "$worker" && ((parent == pid)) && kill -KILL "$worker"
done
inspect $$ && ((parent == pid)) && kill -KILL "$pid"
