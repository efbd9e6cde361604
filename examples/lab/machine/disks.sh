# shellcheck shell=bash
# The disk of the hosts and the Debian guest's image. Each is kept under the hash of what makes it.

# provide NAME FILE... prints the folder that make_NAME fills, which it calls unless the folder is there.
provide() (
  sum=$({ declare -f "make_$1" && echo "$HOST_TREE $GUEST_TREE" && cat "${@:2}"; } | sha256sum)
  dir=$LAB_ROOT/machine/$1.${sum:0:12}
  mkdir -p "$LAB_ROOT"
  mkdir -p -m 700 "$LAB_ROOT/machine" # it holds private keys
  exec 7>"$LAB_ROOT/machine/$1.lock"
  flock 7
  if [ ! -d "$dir" ]; then
    rm -rf --one-file-system "$dir.new"
    mkdir "$dir.new"
    "make_$1" "$dir.new" >&2 7>&-
    mv -T "$dir.new" "$dir"
  fi
  echo "$dir"
)

# make_host DIR boots the disk once, so that no later boot compiles AppArmor's profiles or probes QEMU.
make_host() {
  cp -a "$(release_dir "$HOST_TREE")" "$1/root"
  ssh-keygen -qt ed25519 -N '' -C lab -f "$1/key"
  "$LAB_SOURCES/machine/configure" "$1/root" "$1/key"
  cp "$1/root/root/.ssh/known_hosts" "$1/"
  mke2fs -qt ext4 -E lazy_itable_init=0 -d "$1/root" "$1/disk" 100G
  rm -rf "$1/root"
  echo "lab: booting the hosts' disk for the first time, which takes minutes without KVM"
  use_disk "$1"
  machine_launch kvm1 "file=$1/disk,format=raw"
  machine_wait kvm1
  machine_ssh kvm1 'virsh -q domcapabilities >/dev/null && systemctl poweroff --no-block'
  wait_for "$BOOT_SECONDS" machine_is_off kvm1 || die "kvm1 doesn't shut down; see $LAB_DIR/kvm1/serial.log"
}

# make_guest DIR: like Debian's cloud images it has no user, no host keys and no network settings. It boots as the
# lab's small guest does, with syslinux on a FAT partition.
make_guest() {
  local root=$1/root disk=$1/disk
  cp -a "$(release_dir "$GUEST_TREE")" "$root"
  rm -f "$root"/etc/{hostname,resolv.conf,ssh/ssh_host_*}
  : >"$root/etc/machine-id"
  echo 'LABEL=root / ext4 defaults 0 0' >"$root/etc/fstab"
  printf '%s\n' 'datasource_list: [NoCloud]' 'ssh_genkeytypes: [ed25519]' >"$root/etc/cloud/cloud.cfg.d/90-lab.cfg"
  systemctl -q --root="$root" enable systemd-networkd
  systemctl -q --root="$root" mask {apt-daily,apt-daily-upgrade,fstrim,e2scrub_all,dpkg-db-backup}.timer \
    {ldconfig,e2scrub_reap,systemd-firstboot,sshd-keygen,getty-static,getty@tty1}.service
  sed 's/^ *append /&root=LABEL=root rw systemd.default_timeout_start_sec=1h systemd.default_device_timeout_sec=1h /' \
    "$LAB_SOURCES/guest/syslinux.cfg" >"$1/syslinux.cfg"
  truncate -s 1G "$disk"
  as --defsym FIRST_SECTOR=2048 -o "$1/mbr" "$LAB_SOURCES/guest/mbr.s"
  objcopy -O binary -j .text "$1/mbr"
  dd if="$1/mbr" of="$disk" conv=notrunc status=none
  # The partitions: FAT from 1 to 64 MiB, and Linux from there to the end.
  printf '%b' '\x80\xfe\xff\xff\x0e\xfe\xff\xff\x00\x08\x00\x00\x00\xf8\x01\x00' \
    '\x00\xfe\xff\xff\x83\xfe\xff\xff\x00\x00\x02\x00\x00\x00\x1e\x00' |
    dd of="$disk" bs=1 seek=446 conv=notrunc status=none
  printf '\x55\xaa' | dd of="$disk" bs=1 seek=510 conv=notrunc status=none
  mkfs.vfat -F 16 -h 2048 -C "$1/fat" $((63 * 1024)) >/dev/null
  gzip -dc "$root"/boot/initrd.img-* >"$1/initrd" 2>/dev/null || cp "$root"/boot/initrd.img-* "$1/initrd"
  cp "$root"/boot/vmlinuz-* "$1/vmlinuz"
  MTOOLS_SKIP_CHECK=1 mcopy -i "$1/fat" "$1"/{vmlinuz,initrd,syslinux.cfg} ::
  dd if="$1/fat" of="$disk" bs=1M seek=1 conv=notrunc,sparse status=none
  syslinux --install --offset $((1 << 20)) "$disk"
  rm -rf "$root"/{boot,usr/share/man,var/cache/apt,var/lib/apt/lists}/*
  mke2fs -qFt ext4 -L root -E offset=$((64 << 20)),nodiscard,lazy_itable_init=0 -d "$root" "$disk" 960M
  qemu-img convert -c -O qcow2 -o compression_type=zstd "$disk" "$1/debian.qcow2"
  rm -rf "$1"/{root,disk,mbr,fat,vmlinuz,initrd,syslinux.cfg}
}
