# shellcheck shell=bash
# One function per command of lab.

command_up() {
  need_root
  need_debian
  need_packages
  [ $# -eq 0 ] || die "up takes only options, not '$1'; traits go after -host, joined by commas"
  provide_traits # before the lock, because a release takes long
  lab_lock
  if [ ! -d "$LAB_DIR" ] && [ -n "$(lab_namespaces)" ]; then
    die "lab $LAB_NAME runs already, kept in another folder; name the folder with -root, or 'lab down -name $LAB_NAME' first"
  fi
  choose_virt_type
  mkdir -p "$LAB_DIR/shared"
  watch_owner
  [ -s "$LAB_DIR/virt-type" ] || echo "$LAB_VIRT_TYPE" >"$LAB_DIR/virt-type"
  [ -z "$LAB_MIGRATION_NET" ] || touch "$LAB_DIR/migration-net"
  grow_count
  store_traits
  net_up_switch
  write_name_table
  ssh_prepare
  probe_capabilities
  # shellcheck disable=SC2046 # a list of hosts
  start_hosts $(lab_hosts)
  report_up
}

wanted_count() { echo "${LAB_COUNT:-$((LAB_HAS > 0 ? LAB_HAS : 3))}"; }

# grow_count: `up` again with a larger -n adds hosts; it never takes any away.
grow_count() {
  LAB_COUNT=$(wanted_count)
  [ "$LAB_COUNT" -ge "$LAB_HAS" ] || die "lab $LAB_NAME has $LAB_HAS hosts; to have fewer, 'lab down' first"
  LAB_HAS=$LAB_COUNT
  echo "$LAB_HAS" >"$LAB_DIR/count"
}

start_hosts() {
  local host
  for host in "$@"; do
    host_prepare "$host"
    net_up_host "$host"
    host_launch "$host"
  done
  for host in "$@"; do host_wait "$host"; done
}

# watch_owner: with -owner, a small process takes the lab down when the owner
# dies, however it dies.
watch_owner() {
  local file=$LAB_DIR/reaper.pid
  [ -n "$LAB_OWNER" ] || return 0
  process_start "$LAB_OWNER" || die "-owner $LAB_OWNER: no such process"
  end_remembered "$file"
  setsid "$LAB_SELF" reap -name "$LAB_NAME" -root "$LAB_ROOT" -owner "$LAB_OWNER" \
    </dev/null >>"$LAB_DIR/reaper.log" 2>&1 9>&- &
  remember "$file" "$!"
}

command_reap() {
  tail -s 0.5 --pid="$LAB_OWNER" -f /dev/null
  command_down
}

report_up() {
  if [ -n "$LAB_JSON" ]; then status_json; else status_table; fi
}

command_down() {
  need_root
  lab_lock
  local pid
  if pid=$(recall "$LAB_DIR/reaper.pid") && [ "$pid" != $$ ]; then
    end_process "$pid" KILL
  fi
  bmc_down
  ceph_down
  net_down
  # The lab's own mounts ended with its namespaces, so any remaining mount point
  # isn't ours.
  rm -rf --one-file-system "$LAB_DIR"
  rm -f "$LAB_ROOT/labs/.$LAB_NAME.lock"
}

command_status() {
  need_lab
  if [ -n "$LAB_JSON" ]; then status_json; else status_table; fi
}

command_list() {
  need_root
  local dir
  for dir in "$LAB_ROOT"/labs/*/; do
    [ ! -e "$dir/count" ] || basename "$dir"
  done
}

command_guests() {
  need_lab
  local host name state
  for host in $(lab_hosts); do
    host_guests "$host" | while read -r name state; do
      printf '%-6s %-32s %s\n' "$host" "$name" "$state"
    done
  done
}

command_stop_host() {
  need_host "$@"
  lab_lock
  local pid
  if pid=$(host_pid "$1"); then
    end_process "$pid" "${LAB_HARD:+KILL}"
  fi
}

command_start_host() {
  need_host "$@"
  lab_lock
  if [ -e "$LAB_DIR/$1/dead" ]; then
    rm "$LAB_DIR/$1/dead"
    net_link "$1" up
  fi
  host_pid "$1" >/dev/null || host_configure "$1"
  host_launch "$1"
  host_wait "$1"
}

command_kill_host() {
  need_host "$@"
  lab_lock
  net_link "$1" down
  touch "$LAB_DIR/$1/dead"
  end_namespace "$LAB_NET.$1"
  # /run does not survive a crash: libvirt must not remember domains as running.
  rm -rf "$LAB_DIR/$1/run"
  mkdir "$LAB_DIR/$1/run"
}

# command_link up|down HOST: the host stays unreachable for a moment after its link
# comes back up.
command_link() {
  need_host "${@:2}"
  if [ -n "$LAB_MIGRATION_NET" ]; then
    has_migration_net || die "lab $LAB_NAME has no migration network (lab up -migration-net)"
    net_migration_link "$2" "$1"
    return
  fi
  net_link "$2" "$1"
  if [ "$1" = up ] && [ "$(host_state "$2")" = up ]; then host_wait "$2"; fi
}

# command_signal STOP|CONT HOST
command_signal() {
  need_host "${@:2}"
  local pid
  pid=$(host_pid "$2") || die "the libvirtd of $2 doesn't run"
  kill "-$1" "$pid"
}

# command_stale HOST [DRIVER]: the proxy looks at the file before each call.
command_stale() {
  need_host "$@"
  local driver=${2:-storage}
  [[ $driver =~ ^(storage|secret)$ ]] || die "stale: '$driver' can't restart; name storage or secret"
  read_traits "$LAB_DIR/$1"
  has_trait proxy || die "$1 has no proxy (lab up -host $1:proxy)"
  echo >>"$LAB_DIR/$1/restarts.$driver"
}

command_exec() {
  need_host "$@"
  [ $# -gt 1 ] || set -- "$1" /bin/bash
  local enter pid
  # Joining libvirtd is quicker than mounting everything again.
  if pid=$(host_pid "$1") && [ "$(cat "/proc/$pid/comm" 2>/dev/null)" = libvirtd ]; then
    exec nsenter --target "$pid" --mount --uts --net "${@:2}"
  fi
  enter_host "$1"
  exec "${enter[@]}" "${@:2}"
}

command_virsh() {
  need_host "$@"
  exec virsh -c "$(host_unix_uri "$1")" "${@:2}"
}

# command_console HOST DOMAIN: the domain's name may be a part of it, as long as
# only one serial log on the host has it.
command_console() {
  need_host "$@"
  local logs
  [ -n "${2:-}" ] || die "which domain? (lab guests)"
  logs=("$LAB_DIR/$1"/log/qemu/*"$2"*-serial0.log)
  [ -e "${logs[0]}" ] || die "$1 keeps no serial log of a domain '$2'"
  [ ${#logs[@]} -eq 1 ] || die "'$2' fits several: $(basename -as -serial0.log "${logs[@]}" | tr '\n' ' ')"
  exec tail -n +1 -F "${logs[0]}"
}

command_guest() {
  need_debian
  NOVAPLAN_LAB_ROOT=$LAB_ROOT "$LAB_SOURCES/guest/build"
}
