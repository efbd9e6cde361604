# shellcheck shell=bash
# The lab's network. All of it lives in namespaces; the machine itself gets one
# interface, its port on the lab's switch:
#
#   machine                 switch namespace           host namespace
#   nplX 10.77.X.1/24 ----- root                       br0 10.77.X.1N/24
#                              \__ lan (bridge) __/       |        \
#                                        kvmN ---------- eth0     guests' taps
#
# The switch has a namespace of its own so that the machine's firewall (Docker's,
# say) doesn't drop frames between hosts, and so that deleting the namespaces
# removes every interface, whatever state they were left in.

netns_exists() { [ -e "/run/netns/$1" ]; }
# Lab names can't hold a dot, so one lab's namespaces never match another's.
lab_namespaces() {
  local path
  for path in "/run/netns/$LAB_NET."*; do
    [ ! -e "$path" ] || echo "${path##*/}"
  done
}

# net_up_switch: the switch and the machine's port on it.
net_up_switch() {
  local switch
  switch=$LAB_NET.switch
  if ! netns_exists "$switch"; then
    ip netns add "$switch"
  fi
  if ! ip -n "$switch" link show lan >/dev/null 2>&1; then
    ip -n "$switch" link add lan type bridge forward_delay 0
    ip -n "$switch" link set lan up
    ip -n "$switch" link set lo up
  fi
  if ! ip -n "$switch" link show root >/dev/null 2>&1; then
    claim_subnet "$switch"
    ip -n "$switch" link set root master lan up
  fi
  ip addr replace "10.77.$LAB_X.1/24" dev "npl$LAB_X"
  ip link set "npl$LAB_X" up
}

# claim_subnet SWITCH picks the lab's X. Creating the interface nplX is the
# claim: the kernel refuses a second one, whichever root or user it is for.
claim_subnet() {
  local switch=$1 x candidates
  candidates=${LAB_SUBNET:-$LAB_X $(seq 0 255)}
  for x in $candidates; do
    if ip link add "npl$x" type veth peer name root netns "$switch" 2>/dev/null; then
      echo "$x" >"$LAB_DIR/subnet"
      LAB_X=$x
      return
    fi
  done
  die "no free subnet in 10.77.0.0/16 (tried: ${LAB_SUBNET:-all})"
}

# net_up_host HOST: the host's namespace, its bridge, its cable to the switch.
net_up_host() {
  local host=$1 netns switch number
  netns=$LAB_NET.$host switch=$LAB_NET.switch number=${1#kvm}
  net_reattach "$host"
  netns_exists "$netns" || ip netns add "$netns"
  if ! ip -n "$netns" link show eth0 >/dev/null 2>&1; then
    ip -n "$switch" link del "$host" 2>/dev/null || true # remove a dangling link
  fi
  if ! ip -n "$switch" link show "$host" >/dev/null 2>&1; then
    ip -n "$switch" link add "$host" type veth peer name eth0 netns "$netns"
    ip -n "$switch" link set "$host" master lan up
  fi
  if ! ip -n "$netns" link show br0 >/dev/null 2>&1; then
    # Its own MAC, or the bridge would change it as guests come and go.
    ip -n "$netns" link add br0 address "$(printf '02:4e:50:%02x:00:%02x' "$LAB_X" "$number")" \
      type bridge forward_delay 0
  fi
  ip -n "$netns" -batch - <<BATCH
link set lo up
link set eth0 master br0
link set eth0 up
link set br0 up
addr replace $(host_address "$host")/24 dev br0
BATCH
  ! has_migration_net || net_up_migration "$host"
}

# net_up_migration HOST connects the host's eth1 to a second bridge of the switch, on
# which this machine has no port.
net_up_migration() {
  local netns=$LAB_NET.$1 switch=$LAB_NET.switch
  if ! ip -n "$switch" link show migration >/dev/null 2>&1; then
    ip -n "$switch" link add migration up type bridge forward_delay 0
  fi
  if ! ip -n "$netns" link show eth1 >/dev/null 2>&1; then
    ip -n "$switch" link del "$1-mig" 2>/dev/null || true
    ip -n "$switch" link add "$1-mig" up master migration type veth peer name eth1 netns "$netns"
  fi
  ip -n "$netns" addr replace "$(host_migration_address "$1")/24" dev eth1
  ip -n "$netns" link set eth1 up
}

# net_reattach HOST restores the name of a host's namespace if it was deleted while
# libvirtd kept the namespace alive.
net_reattach() {
  local netns pid
  netns=$LAB_NET.$1
  pid=$(host_pid "$1") || return 0
  if [ ! "/run/netns/$netns" -ef "/proc/$pid/ns/net" ]; then
    ! netns_exists "$netns" || ip netns delete "$netns"
    ip netns attach "$netns" "$pid"
  fi
}

# net_link HOST up|down: the host's cables, at the switch's end.
net_link() {
  ip -n "$LAB_NET.switch" link set "$1" "$2"
  ! has_migration_net || net_migration_link "$1" "$2"
}

net_migration_link() { ip -n "$LAB_NET.switch" link set "$1-mig" "$2"; }

# net_link_state HOST: up or down
net_link_state() {
  case $(ip -n "$LAB_NET.switch" -o link show "$1" 2>/dev/null) in
    *[\<,]UP[,\>]*) echo up ;;
    *) echo down ;;
  esac
}

# is_subnet_taken: a lab's folder outlives a reboot, after which another lab may have claimed its subnet.
is_subnet_taken() {
  [[ $(ip -o link show "npl$LAB_X" 2>/dev/null) =~ link-netns\ (npl\.[a-z0-9.-]+) && ${BASH_REMATCH[1]} != "$LAB_NET.switch" ]]
}

# net_down ends what runs in the lab's namespaces and deletes them. It needs no
# record, so it also cleans up after a folder that was removed by hand.
net_down() {
  local host netns
  for host in $(lab_hosts 2>/dev/null); do net_reattach "$host"; done
  for netns in $(lab_namespaces); do end_namespace "$netns"; done
  # The kernel tears down deleted namespaces asynchronously, which can take minutes.
  # A new lab may need the subnet now.
  [ ! -e "$LAB_DIR/subnet" ] || is_subnet_taken || ip link delete "npl$LAB_X" 2>/dev/null || true
  for netns in $(lab_namespaces); do
    ip netns delete "$netns"
  done
}
