#!/bin/bash
# enter.sh LAB HOST CMD... runs in fresh mount and UTS namespaces, sets them up for
# the host, and executes CMD. No cleanup is needed, because the mounts end with the
# last process that sees them.
set -euo pipefail

lab=$1 host=$2
dir=$lab/$host
shift 2

hostname "$host"

# Each host has its own libvirt directories.
mkdir -p /run/lock # consoles are locked here; minimal systems lack it
mkdir -p /run/libvirt /var/cache/libvirt /var/log/libvirt /var/lib/libvirt /etc/libvirt
mount --bind "$dir/etc" /etc/libvirt
mount --bind "$dir/lib" /var/lib/libvirt
mount --bind "$dir/cache" /var/cache/libvirt
mount --bind "$dir/log" /var/log/libvirt
mount --bind "$dir/run" /run/libvirt
mount --bind "$lab/hosts" /etc/hosts
mount --bind "$dir/hostname" /etc/hostname

# libvirt would otherwise find the machine's systemd, polkit and firewalld.
if [ -d /run/dbus ]; then mount -t tmpfs none /run/dbus; fi

# A /dev without kvm: guests are emulated, on any machine alike. A /dev/kvm that
# is there and fails makes libvirt start guests that can't run.
mount -t tmpfs -o mode=755 none "$dir/dev"
mkdir "$dir"/dev/{net,pts,shm,mapper}
cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} "$dir/dev/"
mknod -m 666 "$dir/dev/ptmx" c 5 2
mknod -m 666 "$dir/dev/net/tun" c 10 200
mount --bind /dev/pts "$dir/dev/pts"
mount --bind /dev/shm "$dir/dev/shm"
mount --rbind "$dir/dev" /dev

# Mount the shared storage at the same path in every lab. This comes last, because
# it may hide the lab's own directory.
mount --bind "$lab/shared" "$dir/srv/shared"
mount --rbind "$dir/srv" /srv

cd /
exec "$@"
