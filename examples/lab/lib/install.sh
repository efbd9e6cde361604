# shellcheck shell=bash
# The Debian packages a lab needs, and the ones that build its guest.

LAB_PACKAGES=(libvirt-daemon-system libvirt-clients qemu-system-x86 ovmf qemu-utils iproute2 openssh-client openssh-server
  util-linux tini binutils busybox-static cpio dosfstools gzip lz4 mtools syslinux xz-utils
  libvirt-l10n libfaketime bindfs fuse3 e2fsprogs python3 xorriso virtinst swtpm swtpm-tools dnsmasq-base)

declare -A LAB_EXTRAS=(
  [ceph]='qemu-block-extra libvirt-daemon-driver-storage-rbd ceph-common ceph-mon ceph-osd ceph-mgr'
  [fencing]='fence-agents ipmitool openipmi'
  [releases]='mmdebstrap debian-archive-keyring gdisk'
)

# Debian starts no sshd on a machine that has this file.
NO_SSHD=/etc/ssh/sshd_not_to_be_run

# Debian 12 has SPICE in QEMU's common package, and all agents in fence-agents; later releases have packages for them.
split_packages() {
  local names=qemu-system-modules-spice
  [[ " $* " != *' fencing '* ]] || names+='|fence-agents-(ipmilan|redfish)'
  apt-cache pkgnames 2>/dev/null | grep -xE "$names" || true
}

# missing_packages EXTRA...
missing_packages() {
  local package extra more=''
  for extra; do more+=" ${LAB_EXTRAS[$extra]}"; done
  for package in "${LAB_PACKAGES[@]}" $more $(split_packages "$@"); do
    is_installed "$package" || echo "$package"
  done
}

is_installed() { [[ $(dpkg-query -W -f '${Status}' "$1" 2>/dev/null) == *'ok installed'* ]]; }

# need_package PACKAGE [EXTRA]
need_package() { is_installed "$1" || die "the package $1 is missing; run '$LAB_SOURCES/lab install${2:+ $2}'"; }

need_extra() {
  local package
  for package in ${LAB_EXTRAS[$1]}; do need_package "$package" "$1"; done
}

# command_install [EXTRA...]
command_install() {
  need_debian
  local missing extra
  for extra; do
    [[ $extra =~ ^(ceph|fencing|releases|all)$ ]] || die "install: '$extra' isn't one of ceph, fencing, releases and all"
  done
  [[ " $* " != *' all '* ]] || set -- "${!LAB_EXTRAS[@]}"
  missing=$(missing_packages "$@")
  if [ -z "$missing" ]; then
    echo "lab: the packages are installed"
    return
  fi
  need_root
  export DEBIAN_FRONTEND=noninteractive
  apt-get -q update
  missing=$(missing_packages "$@") # split_packages needs the lists
  if [ ! -e /usr/sbin/sshd ]; then
    echo "lab: sshd is installed for the lab's hosts only; to log in to this machine, remove $NO_SSHD"
    install -D -m 644 /dev/null $NO_SSHD
  fi
  # shellcheck disable=SC2086 # a list of packages
  apt-get -q -y install --no-install-recommends $missing
  [[ $missing != *storage-rbd* ]] || echo "lab: hosts that already run get Ceph's driver after 'lab stop-host' and 'lab start-host'"
}
