#!/bin/bash
# enter.sh LAB HOST CMD... runs in fresh mount and UTS namespaces, sets them up for
# the host, and executes CMD. No cleanup is needed, because the mounts end with the
# last process that sees them.
set -euo pipefail

# shellcheck source=traits.sh
source "${BASH_SOURCE[0]%/*}/traits.sh"

lab=$1 host=$2
dir=$lab/$host
libraries=/usr/lib/x86_64-linux-gnu
shift 2

main() {
  read_traits "$dir"
  hostname "$host"
  ! has_trait var || mount_small_disk
  [ "$1" != libvirtd ] || ! has_trait user || mount_boot_time # first, because Debian 13 lacks utmpdump
  ! has_trait release || mount_release
  mount_libvirt_folders
  [ "$1" != libvirtd ] || mount_boot_id
  ! has_trait pool || mount --bind -o ro /var/lib/libvirt/images /var/lib/libvirt/images
  ! has_trait names || mount --bind "$dir/hosts" /etc/hosts
  ! has_trait without || hide_drivers
  # libvirt would otherwise find the machine's systemd, polkit and firewalld.
  if [ -d /run/dbus ]; then mount -t tmpfs none /run/dbus; fi
  mount_devices
  mount_shared # last, because it may hide the lab's own directory
  cd /
  [ "$1" != libvirtd ] || set_daemon_environment
  exec "$@"
}

# mount reuses the file's loop device, so all of a host's processes see one file system.
mount_small_disk() {
  mount -o loop "$dir/disk" "$dir/lib"
  mkdir -p "$dir/lib/images"
}

mount_release() {
  mount --bind -o ro "$dir/release/usr" /usr
  mount --bind -o ro "$dir/release/etc" /etc
  hash -r
}

mount_libvirt_folders() {
  # Consoles are locked in /run/lock, which minimal systems lack.
  mkdir -p /run/lock /run/libvirt /var/cache/libvirt /var/log/libvirt /var/lib/libvirt /etc/libvirt /etc/pki
  mount --bind "$dir/etc" /etc/libvirt
  mount --bind "$dir/pki" /etc/pki
  mount --bind "$dir/lib" /var/lib/libvirt
  mount --bind "$dir/cache" /var/cache/libvirt
  mount --bind "$dir/log" /var/log/libvirt
  mount --bind "$dir/run" /run/libvirt
  mount --bind "$lab/hosts" /etc/hosts
  mount --bind "$dir/hostname" /etc/hostname
}

# A host has a boot ID of its own, which is lost with its /run.
mount_boot_id() {
  [ -s "$dir/run/boot_id" ] || cat /proc/sys/kernel/random/uuid >"$dir/run/boot_id"
  mount --bind "$dir/run/boot_id" /proc/sys/kernel/random/boot_id
}

# libvirt counts a disk's users in the file's attributes, and discards a count that was
# written with another boot time. The source of a migration would then give the shared
# disk back to root while the guest uses it. Without utmp, each daemon rounds the boot
# time in its own way, so all get the same record.
mount_boot_time() {
  echo '[2] [00000] [~~  ] [reboot  ] [~   ] [lab ] [0.0.0.0 ] [2020-01-01T00:00:00,000000+00:00]' |
    utmpdump --reverse >"$dir/utmp" 2>/dev/null
  [ -e /run/utmp ] || : >>/run/utmp
  mount --bind "$dir/utmp" /run/utmp
}

# The remaining drivers are links. Copies would have new dates, which make libvirt probe
# QEMU again.
hide_drivers() {
  local drivers=$libraries/libvirt/connection-driver driver
  mkdir -p /run/libvirt/all-drivers
  mount --bind $drivers /run/libvirt/all-drivers
  mount -t tmpfs -o mode=755 none $drivers
  ln -s /run/libvirt/all-drivers/* $drivers/
  for driver in ${TRAIT[without]//+/ }; do rm -f "$drivers/libvirt_driver_$driver.so"; done
}

# A host has /dev/kvm only when told to, because one that is there and fails makes
# libvirt start guests that can't run.
mount_devices() {
  mount -t tmpfs -o mode=755 none "$dir/dev"
  mkdir "$dir"/dev/{net,pts,shm,mapper}
  cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} "$dir/dev/"
  mknod -m 666 "$dir/dev/ptmx" c 5 2
  mknod -m 666 "$dir/dev/net/tun" c 10 200
  if has_trait kvm || grep -qsx kvm "$lab/virt-type"; then
    mknod -m 660 "$dir/dev/kvm" c 10 232
    chgrp kvm "$dir/dev/kvm"
  fi
  ! has_trait shared || mknod -m 666 "$dir/dev/fuse" c 10 229
  ! has_trait userfaultfd ||
    mknod -m 666 "$dir/dev/userfaultfd" c 10 "$(awk '$2 == "userfaultfd" { print $1 }' /proc/misc)"
  [ ! -d "$dir/udev" ] || cp -a "$dir/udev/." "$dir/dev/" # what udev would make at each boot
  mount --bind /dev/pts "$dir/dev/pts"
  mount --bind /dev/shm "$dir/dev/shm"
  mount --rbind "$dir/dev" /dev
}

# The shared storage has the same path in every lab.
mount_shared() {
  ! has_trait shared || mount --bind "$dir/fuse.conf" /etc/fuse.conf
  mount --bind "$lab/shared" "$dir/srv/shared"
  mount --rbind "$dir/srv" /srv
  case ${TRAIT[shared]:-} in
    squash) export_as nobody nogroup -o default_permissions,allow_other ;;
    refuse) export_as libvirt-qemu libvirt-qemu --no-allow-other ;;
  esac
}

# export_as USER GROUP OPTIONS... passes all access to the shared storage through a
# process of that user, as an NFS server does that doesn't trust its clients' root.
export_as() {
  cd /srv/shared
  setpriv --reuid="$1" --regid="$2" --clear-groups \
    bindfs --multithreaded --xattr-none -o attr_timeout=0,entry_timeout=0 "${@:3}" . /srv/shared
}

set_daemon_environment() {
  export PATH=$lab/bin:/usr/sbin:/usr/bin:$PATH # libvirt must find the lab's ssh, and the system's tc and iptables first
  export MALLOC_ARENA_MAX=1 # it forks 60 times for each filtered NIC, and each fork copies its page tables
  export LC_ALL=C.UTF-8 LANGUAGE=${TRAIT[lang]:-}
  # Debian 13 translates only in a real locale, which this machine may not have.
  if has_trait lang && has_trait release; then export LC_ALL=de_DE.UTF-8; fi
  if has_trait clock; then
    export LD_PRELOAD=$libraries/faketime/libfaketimeMT.so.1 FAKETIME=${TRAIT[clock]%s}
    export FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1
  fi
}

main "$@"
