# shellcheck shell=bash
# What a lab remembers, and where. A lab is a folder; each fact is one small
# file in it, so that a script killed at any point leaves nothing half-written.
#
#   $LAB_ROOT/labs/NAME/        subnet, count, virt-type, migration-net, reaper.pid, hosts (name table)
#     shared/                   /srv/shared inside every host
#     ssh/, bin/ssh             keys, and an ssh that uses them
#     kvm1/                     uuid, traits, libvirtd.pid, sshd.pid, proxy.pid, forwarder.pid
#       etc lib run cache log   /etc/libvirt, /var/lib/libvirt, ... inside kvm1
#   $LAB_ROOT/guest/            guest images, by the hash of their sources
#   $LAB_ROOT/cache/            QEMU's capabilities and whether KVM works, found out once
#   $LAB_ROOT/release/          other Debian releases
#   $LAB_ROOT/machine/          the disks of whole machines, by the hash of their sources

die() {
  echo "lab: $*" >&2
  exit 1
}

check_options() {
  # The names end up in namespace and interface names and, unquoted, in JSON.
  [[ $LAB_NAME =~ ^[a-z0-9][a-z0-9-]{0,31}$ ]] ||
    die "name '$LAB_NAME': use up to 32 of a-z, 0-9 and -"
  [[ $LAB_ROOT =~ ^/[A-Za-z0-9._/-]+$ ]] ||
    die "root '$LAB_ROOT': use an absolute path of letters, digits and . _ - /"
  [[ ${LAB_COUNT:-1} =~ ^[1-9][0-9]?$ && ${LAB_COUNT:-1} -le 80 ]] ||
    die "-n $LAB_COUNT: a lab has 1 to 80 hosts"
  [[ ${LAB_OWNER:-1} =~ ^[1-9][0-9]*$ ]] || die "-owner $LAB_OWNER: not a pid"
  [[ ${LAB_SUBNET:-0} =~ ^[0-9]{1,3}$ && ${LAB_SUBNET:-0} -le 255 ]] ||
    die "-subnet $LAB_SUBNET: 10.77.X.0/24 has X from 0 to 255"
  [[ $LAB_VIRT_WANTED =~ ^(auto|kvm|qemu)$ ]] || die "-virt-type $LAB_VIRT_WANTED: use auto, kvm or qemu"
  [[ ${NOVAPLAN_LAB_VIRT_TYPE:-auto} =~ ^(auto|kvm|qemu)$ ]] ||
    die "NOVAPLAN_LAB_VIRT_TYPE=$NOVAPLAN_LAB_VIRT_TYPE: use auto, kvm or qemu"
}

need_root() {
  [ "$EUID" -eq 0 ] || die "needs root: it makes network and mount namespaces (sudo $0 ...)"
}

need_debian() {
  if [ ! -e /etc/debian_version ] || ! command -v apt-get >/dev/null; then
    die "works on Debian only: the hosts run from Debian's packages"
  fi
}

need_packages() {
  local program
  for program in libvirtd virsh qemu-img ip unshare flock tini /usr/sbin/sshd; do
    command -v "$program" >/dev/null || die "$program is missing; run '$LAB_SOURCES/lab install'"
  done
}

need_lab() {
  need_root # only root can read the lab's files
  [ -d "$LAB_DIR" ] || die "there is no lab '$LAB_NAME' (lab up -name $LAB_NAME)"
}

# need_host HOST: the lab has this host.
need_host() {
  need_lab
  [ -n "${1:-}" ] || die "which host? (kvm1 to kvm$LAB_HAS)"
  [[ $1 == kvm* && -d $LAB_DIR/$1 ]] ||
    die "lab $LAB_NAME has no host '$1' (kvm1 to kvm$LAB_HAS)"
}

# know_lab sets the variables that describe the lab. They aren't functions, because
# each $(...) costs a process and every test brings up a lab.
know_lab() {
  LAB_DIR=$LAB_ROOT/labs/$LAB_NAME # its folder; what a host keeps is in $LAB_DIR/HOST
  LAB_NET=npl.$LAB_NAME            # a host's network namespace is $LAB_NET.HOST
  LAB_X=''                         # its network is 10.77.$LAB_X.0/24, this machine's interface in it npl$LAB_X
  LAB_HAS=0                        # how many hosts it has
  LAB_VIRT_TYPE=''                 # kvm or qemu
  [ ! -s "$LAB_DIR/virt-type" ] || read -r LAB_VIRT_TYPE <"$LAB_DIR/virt-type"
  [ ! -e "$LAB_DIR/subnet" ] || read -r LAB_X <"$LAB_DIR/subnet"
  [ ! -e "$LAB_DIR/count" ] || read -r LAB_HAS <"$LAB_DIR/count"
}

host_address() { echo "10.77.$LAB_X.$((10 + ${1#kvm}))"; }
host_migration_address() { echo "10.78.$LAB_X.$((10 + ${1#kvm}))"; }
has_migration_net() { [ -e "$LAB_DIR/migration-net" ]; }

lab_hosts() {
  local i
  for ((i = 1; i <= LAB_HAS; i++)); do echo "kvm$i"; done
}

# lab_lock makes the commands that change one lab wait for each other. The lock
# is descriptor 9; whatever outlives the script is started with 9>&-.
lab_lock() {
  local file=$LAB_ROOT/labs/.$LAB_NAME.lock
  mkdir -p "$LAB_ROOT"
  # The hosts' sockets have no authentication, so keep their directory private.
  mkdir -p -m 700 "$LAB_ROOT/labs" # several may begin at once
  # `down` removes the file, so a waiter may end up locking a deleted file.
  until [ "$file" -ef /proc/self/fd/9 ]; do
    exec 9>"$file"
    flock -w 120 9 || die "lab $LAB_NAME is busy: another lab command holds its lock"
  done
  know_lab # the previous lock holder may have changed the lab
}
