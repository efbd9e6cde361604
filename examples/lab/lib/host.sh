# shellcheck shell=bash
# One host: its folders, its settings, its libvirtd.

# host_prepare HOST creates the host's files. Settings are rewritten each time,
# because they contain the address.
host_prepare() {
  local host=$1 dir
  dir=$LAB_DIR/$host
  mkdir -p "$dir"/{etc,pki,lib/images,run,cache,log/qemu,dev,srv/shared}
  [ -s "$dir/uuid" ] || cat /proc/sys/kernel/random/uuid >"$dir/uuid"
  [ -d "$dir/etc/nwfilter" ] || cp -a /etc/libvirt/nwfilter "$dir/etc/" 2>/dev/null || true
  [ -e "$dir/cache/qemu" ] || cp -a "$(capabilities_cache "$host")/qemu" "$dir/cache/" 2>/dev/null || true
  echo "$host" >"$dir/hostname"
  host_prepare_traits "$host"
  host_configure "$host"
}

# host_prepare_traits HOST creates the files that enter.sh mounts for the host's traits.
host_prepare_traits() {
  local dir=$LAB_DIR/$1
  read_traits "$dir"
  if has_trait release; then
    ln -sfn "$(release_dir "${TRAIT[release]}")" "$dir/release"
    mkdir -p "$dir/release/etc/pki" # the host sees that /etc read-only
  fi
  ! has_trait names || printf '127.0.0.1 localhost\n127.0.1.1 %s.example.org %s\n' "$1" "$1" >"$dir/hosts"
  # There is no virtlogd, so under an old libvirt QEMU opens its serial log itself.
  ! has_trait user || chown "${TRAIT[user]}" "$dir/log/qemu"
  if has_trait shared; then
    echo user_allow_other >"$dir/fuse.conf"
    chmod 777 "$LAB_DIR/shared"
  fi
  if has_trait var && [ ! -e "$dir/disk" ]; then
    truncate -s "${TRAIT[var]}" "$dir/disk.new"
    mkfs.ext4 -qF -m 0 -O ^has_journal "$dir/disk.new"
    mv "$dir/disk.new" "$dir/disk"
  fi
}

host_configure() {
  local dir=$LAB_DIR/$1
  read_traits "$dir"
  write_config "$dir/etc/libvirtd" host_config_libvirtd "$(<"$dir/uuid")"
  write_config "$dir/etc/qemu" host_config_qemu "$1"
}

# write_config NAME CMD... writes NAME.conf. The user's NAME.local.conf comes before the
# command's output, because libvirt takes a setting's first value.
write_config() {
  {
    [ ! -e "$1.local.conf" ] || printf '%s\n' "$(<"$1.local.conf")"
    "${@:2}"
  } >"$1.conf"
}

host_config_libvirtd() {
  cat <<CONF
listen_tls = 0
listen_tcp = 1
auth_tcp = "none"
auth_unix_rw = "none"
auth_unix_ro = "none"
# Migration refuses two hosts with the same uuid, and this machine has only one.
host_uuid = "$1"
CONF
}

host_config_qemu() {
  local remember_owner=0
  ! has_trait user || remember_owner=1
  cat <<CONF
user = "${TRAIT[user]:-root}"
group = "${TRAIT[user]:-root}"
swtpm_user = "root"
swtpm_group = "root"
dynamic_ownership = 1
remember_owner = $remember_owner
security_driver = "none"
cgroup_controllers = [ ]
namespaces = [ ]
stdio_handler = "file"
vnc_listen = "127.0.0.1"
migration_address = "0.0.0.0"
CONF
  # libvirt then reads a starting guest's processor features in two calls to QEMU instead of hundreds.
  # Hosts with traits or KVM keep the usual way.
  [[ ${#TRAIT[@]} -gt 0 || $LAB_VIRT_TYPE == kvm ]] || echo 'capability_filters = [ "cpu-unavailable-features" ]'
  # Without it the source asks the resolver for the destination's host name.
  has_trait names || echo "migration_host = \"$(host_address "$1")\""
}

# capabilities_cache HOST prints where libvirt's probe of the host's QEMU is cached.
# Probing takes seconds. The name covers what makes libvirt probe again.
capabilities_cache() {
  local usr=/usr kvm='' sum
  read_traits "$LAB_DIR/$1"
  ! has_trait release || usr=$(release_dir "${TRAIT[release]}")/usr
  if has_trait kvm || [ "$LAB_VIRT_TYPE" = kvm ]; then kvm=$(</proc/sys/kernel/random/boot_id); fi
  sum=$(stat -L -c "%n:%Z:$kvm" "$usr"/{sbin/libvirtd,bin/qemu-system-*,lib/*/{qemu,libvirt/*/*}} 2>/dev/null | md5sum) || true
  echo "$LAB_ROOT/cache/${sum:0:12}"
}

# probe_capabilities starts one host for each QEMU that is new to this machine, so that
# the other hosts needn't probe it.
probe_capabilities() {
  local host cache
  local -A first=()
  for host in $(lab_hosts); do
    cache=$(capabilities_cache "$host")
    [ -d "$cache" ] || [ "$(host_state "$host")" != stopped ] || first[$cache]=${first[$cache]:-$host}
  done
  start_hosts "${first[@]}"
  for cache in "${!first[@]}"; do keep_capabilities "${first[$cache]}" "$cache"; done
}

# keep_capabilities HOST CACHE
keep_capabilities() {
  local cache=$2 new
  mkdir -p "$LAB_ROOT/cache"
  new=$(mktemp -d "$LAB_ROOT/cache/new.XXXXXX") # other labs may do this concurrently
  cp -a "$LAB_DIR/$1/cache/qemu" "$new/"
  mv -T "$new" "$cache" 2>/dev/null || rm -rf "$new" # another lab was faster
}

# write_name_table: /etc/hosts of all hosts of the lab.
write_name_table() {
  local host
  {
    echo "127.0.0.1 localhost"
    for host in $(lab_hosts); do echo "$(host_address "$host") $host"; done
  } >"$LAB_DIR/hosts"
}

# enter_host HOST: sets the array `enter` to the words that, put before a
# command, run it inside the host.
enter_host() {
  enter=(ip netns exec "$LAB_NET.$1"
    unshare --mount --uts --propagation private
    /bin/bash "$LAB_SOURCES/lib/enter.sh" "$LAB_DIR" "$1")
}

host_pid() { recall "$LAB_DIR/$1/libvirtd.pid"; }

# host_launch HOST: starts its libvirtd, unless it runs; doesn't wait for it.
host_launch() {
  local host=$1 dir pid
  dir=$LAB_DIR/$host
  [ ! -e "$dir/dead" ] || return 0
  read_traits "$dir"
  ! has_trait proxy || proxy_launch "$host"
  sshd_launch "$host"
  ! host_pid "$host" >/dev/null || return 0
  rm -f "$dir/run/libvirtd.pid" "$dir"/run/libvirt-*sock*
  local enter
  enter_host "$host"
  # libvirt waits until a stopped QEMU has been reaped. In some containers and VMs,
  # process 1 takes seconds to do that, so tini adopts the host's processes.
  # shellcheck disable=SC2016 # the inner shell prints its pid and becomes libvirtd
  read -r pid < <(exec setsid tini -s -- sh -c 'echo $$; exec "$@" >&2' sh \
    "${enter[@]}" libvirtd --listen --pid-file /run/libvirt/libvirtd.pid \
    </dev/null 2>>"$dir/log/libvirtd.out" 9>&-) || pid=none
  remember "$dir/libvirtd.pid" "$pid" || die "libvirtd of $host ended at once; see $dir/log/libvirtd.out"
  ! has_trait var || ln -sfn "/proc/$pid/root/var/lib/libvirt" "$dir/mounted"
}

PROXY_PORT=16510

proxy_launch() {
  local dir=$LAB_DIR/$1
  forwarder_launch "$1"
  ! recall "$dir/proxy.pid" >/dev/null || return 0
  setsid ip netns exec "$LAB_NET.$1" /usr/bin/python3 "$LAB_SOURCES/lib/proxy.py" $PROXY_PORT "$dir" \
    </dev/null >>"$dir/log/proxy.out" 2>&1 9>&- &
  remember "$dir/proxy.pid" "$!" || die "the proxy of $1 ended at once; see $dir/log/proxy.out"
}

# forwarder_launch HOST: starts a libvirtd without drivers, which is what virtproxyd is.
forwarder_launch() {
  local dir=$LAB_DIR/$1 enter
  ! recall "$dir/forwarder.pid" >/dev/null || return 0
  rm -rf "$dir/run/forwarder"
  mkdir -p "$dir/run/forwarder"
  printf '%s\n' 'unix_sock_dir = "/run/libvirt/forwarder"' 'auth_unix_rw = "none"' >"$dir/run/forwarder/conf"
  enter_host "$1"
  setsid "${enter[@]}" env LIBVIRT_DRIVER_DIR=/nonexistent MALLOC_ARENA_MAX=1 \
    /usr/sbin/libvirtd --config /run/libvirt/forwarder/conf --pid-file /run/libvirt/forwarder/pid \
    </dev/null >>"$dir/log/forwarder.out" 2>&1 9>&- &
  remember "$dir/forwarder.pid" "$!" || die "the forwarder of $1 ended at once; see $dir/log/forwarder.out"
}

host_socket() { echo "$LAB_DIR/$1/run/libvirt-sock"; }
host_unix_uri() { echo "qemu+unix:///system?socket=$(host_socket "$1")"; }

host_tcp_uri() {
  read_traits "$LAB_DIR/$1"
  echo "qemu+tcp://$(host_address "$1")${TRAIT[proxy]:+:$PROXY_PORT}/system"
}

# host_wait HOST: until its libvirtd answers on the network (or, cut off, on
# its socket).
host_wait() {
  local host=$1 uri
  [ ! -e "$LAB_DIR/$host/dead" ] || return 0
  uri=$(host_tcp_uri "$host")
  [ "$(net_link_state "$host")" = up ] || uri=$(host_unix_uri "$host")
  wait_for 60 host_answers "$host" "$uri" || die "libvirtd of $host doesn't answer at $uri"
  wait_for 60 sshd_listens "$host" || die "sshd of $host doesn't listen"
}

host_answers() {
  host_pid "$1" >/dev/null || die "libvirtd of $1 ended; see $LAB_DIR/$1/log/libvirtd.out"
  [ -S "$LAB_DIR/$1/run/libvirt-sock" ] || return 1
  timeout 10 virsh -q -c "$2" version >/dev/null 2>&1
}

# host_state HOST: up, paused, stopped or dead
host_state() {
  local pid
  if [ -e "$LAB_DIR/$1/dead" ]; then
    echo dead
  elif ! pid=$(host_pid "$1"); then
    echo stopped
  elif grep -q '^State:.T' "/proc/$pid/status" 2>/dev/null; then
    echo paused
  else
    echo up
  fi
}
