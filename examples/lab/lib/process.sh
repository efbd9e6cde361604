# shellcheck shell=bash
# Processes are ended by pid, never by name: the machine may run libvirt and
# QEMU of its own, and other labs. A pid is remembered with the time its process
# started, so that a pid used again by a stranger is not taken for ours.

# process_start PID: sets STARTED to when it started, in clock ticks since boot;
# fails when there is no such process or only its zombie.
process_start() {
  local stat
  STARTED=''
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 1
  stat=${stat##*) } # the command's name may hold blanks and parentheses
  # shellcheck disable=SC2086 # split into fields on purpose
  set -- $stat
  [ "$1" != Z ] && STARTED=${20}
}

# remember FILE PID
remember() {
  process_start "$2" || return 1
  echo "$2 $STARTED" >"$1"
}

# recall FILE: the pid, if that very process still lives.
recall() {
  local pid start
  { read -r pid start <"$1"; } 2>/dev/null || return 1
  process_start "$pid" && [ "$STARTED" = "$start" ] && echo "$pid"
}

# wait_for SECONDS CMD... polls until the command succeeds. Reading from an idle
# pipe waits like sleep without starting a process.
wait_for() {
  local end=$((SECONDS + $1)) nap
  shift
  exec {nap}<> <(:)
  until "$@"; do
    if [ $SECONDS -ge $end ]; then
      exec {nap}>&-
      return 1
    fi
    read -rt 0.05 -u "$nap" || true
  done
  exec {nap}>&-
}

process_gone() { ! process_start "$1"; }

# end_process PID [SIGNAL]: asks, then kills; returns when it is gone.
end_process() {
  kill "-${2:-TERM}" "$1" 2>/dev/null || true
  kill -CONT "$1" 2>/dev/null || true # a stopped process would not hear a TERM
  wait_for 5 process_gone "$1" && return
  kill -KILL "$1" 2>/dev/null || true
  wait_for 10 process_gone "$1" || die "process $1 doesn't end"
}

# end_remembered FILE kills the process, if it still lives.
end_remembered() {
  local pid
  if pid=$(recall "$1"); then end_process "$pid" KILL; fi
}

# end_namespace NETNS: kills everything that runs in it. The namespace is how a
# lab remembers QEMU processes: they stay in it when their libvirtd is gone.
end_namespace() {
  wait_for 15 namespace_killed "$1" ||
    die "processes in $1 don't end: $(live_pids "$1" | tr '\n' ' ')"
}

namespace_killed() {
  local pids
  pids=$(live_pids "$1")
  [ -n "$pids" ] || return 0
  # shellcheck disable=SC2086 # a list of pids
  kill -KILL $pids 2>/dev/null || true
  return 1
}

# live_pids NETNS
live_pids() {
  local pid
  for pid in $(ip netns pids "$1" 2>/dev/null); do
    process_gone "$pid" || echo "$pid"
  done
}
