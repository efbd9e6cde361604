# shellcheck shell=bash
# What `status` prints: a table for people, JSON for programs. Everything that
# goes into the JSON was checked to need no escaping (see check_options).

status_table() {
  local host
  echo "lab $LAB_NAME: 10.77.$LAB_X.0/24, this machine is 10.77.$LAB_X.1, shared storage /srv/shared"
  printf '%-6s %-8s %-5s %-7s %-34s %s\n' HOST STATE LINK GUESTS URI SOCKET
  for host in $(lab_hosts); do
    printf '%-6s %-8s %-5s %-7s %-34s %s\n' "$host" "$(host_state "$host")" "$(net_link_state "$host")" \
      "$(host_qemus "$host" | wc -l)" "$(host_tcp_uri "$host")" "$(host_socket "$host")"
  done
  for host in $(lab_hosts); do
    [ -z "$(host_traits "$host")" ] || echo "traits of $host: $(host_traits "$host")"
  done
  ! has_migration_net || echo "migration network: 10.78.$LAB_X.0/24"
  if [ "$LAB_VIRT_TYPE" = kvm ]; then echo "guests run with KVM"; else echo "guests are emulated"; fi
}

host_traits() { [ ! -e "$LAB_DIR/$1/traits" ] || cat "$LAB_DIR/$1/traits"; }

status_json() {
  local host separator=''
  printf '{"name":"%s","folder":"%s","subnet":"10.77.%s.0/24","gateway":"%s","interface":"%s",' \
    "$LAB_NAME" "$LAB_DIR" "$LAB_X" "10.77.$LAB_X.1" "npl$LAB_X"
  printf '"virt_type":"%s",' "$LAB_VIRT_TYPE"
  ! has_migration_net || printf '"migration_subnet":"10.78.%s.0/24",' "$LAB_X"
  printf '"shared":{"inside":"/srv/shared","outside":"%s/shared"},' "$LAB_DIR"
  printf '"local":{"inside":"/var/lib/libvirt/images"},"hosts":['
  for host in $(lab_hosts); do
    printf '%s' "$separator"
    host_json "$host"
    separator=,
  done
  printf ']}\n'
}

host_json() {
  local host=$1 dir lib=lib
  dir=$LAB_DIR/$host
  printf '{"name":"%s","state":"%s","link":"%s","address":"%s","uri":"%s",' \
    "$host" "$(host_state "$host")" "$(net_link_state "$host")" "$(host_address "$host")" "$(host_tcp_uri "$host")"
  printf '"socket":"%s","netns":"%s","uuid":"%s","folder":"%s","libvirtd":%s,"qemu":[%s],' \
    "$(host_socket "$host")" "$LAB_NET.$host" "$(cat "$dir/uuid")" "$dir" \
    "$(host_pid "$host" || echo 0)" "$(host_qemus "$host" | paste -sd, -)"
  ! has_migration_net || printf '"migration_address":"%s",' "$(host_migration_address "$host")"
  [ ! -e "$dir/disk" ] || lib=mounted
  printf '"traits":"%s","local":"%s/images","log":"%s/log"}' "$(host_traits "$host")" "$dir/$lib" "$dir"
}
