# shellcheck shell=bash
# A Debian server as vSphere would export it. It knows nothing of the lab or of novaplan.

# make_appliance DIR leaves there:
#
#   erp.ova            the machine, with its loader in EFI/debian and at the fallback path
#   no-fallback.ova    the same with only EFI/debian, as Debian installs it
#   key, known_hosts   root's key, and the machine's host key for its address
#   data.sha256        the checksum of /srv/ledger, which is on its second disk
#   tree               a link to the tree from which it was made
make_appliance() {
  local work=$1/work
  mkdir "$work"
  ln -s "$(release_dir "$APPLIANCE_TREE")" "$1/tree"
  cp -a "$1/tree/." "$work/root"
  appliance_configure "$work/root" "$1"
  appliance_system_disk "$work"
  mkdir "$work/srv"
  seq 1000000 >"$work/srv/ledger"
  sha256sum <"$work/srv/ledger" | sed 's,-$,/srv/ledger,' >"$1/data.sha256"
  mke2fs -qt ext4 -U $APPLIANCE_DATA_UUID -E lazy_itable_init=0 -d "$work/srv" "$work/disk2" 64M
  appliance_pack "$work" "$1/erp.ova"
  mdeltree -i "$work/disk1@@1M" ::EFI/BOOT
  appliance_pack "$work" "$1/no-fallback.ova"
  rm -rf "$work"
}

APPLIANCE_ADDRESS=10.98.0.50
APPLIANCE_ROOT_UUID=7d1c5a90-6b1e-4c57-9a43-0e5f1a2b3c01
APPLIANCE_DATA_UUID=7d1c5a90-6b1e-4c57-9a43-0e5f1a2b3c02

# appliance_configure ROOT DIR does what Debian's installer and an administrator would have done. Its cloud-init is
# enabled and has never found a datasource, so a config drive would make it replace the host keys.
appliance_configure() {
  local root=$1
  echo erp >"$root/etc/hostname"
  printf '127.0.0.1 localhost\n127.0.1.1 erp\n' >"$root/etc/hosts"
  printf 'auto lo\niface lo inet loopback\n\nallow-hotplug ens192\niface ens192 inet static\n  address %s/24\n' \
    $APPLIANCE_ADDRESS >"$root/etc/network/interfaces"
  cat >"$root/etc/fstab" <<TEXT
UUID=$APPLIANCE_ROOT_UUID / ext4 errors=remount-ro 0 1
UUID=E5B0-0001 /boot/efi vfat umask=0077 0 1
UUID=$APPLIANCE_DATA_UUID /srv ext4 defaults 0 2
TEXT
  # It has no way out, so it gets no name server, no mirror, and no datasource that asks the network.
  : >"$root/etc/resolv.conf"
  : >"$root/etc/apt/sources.list"
  echo 'datasource_list: [NoCloud, ConfigDrive, OVF, None]' >"$root/etc/cloud/cloud.cfg.d/90_dpkg.cfg"
  systemctl -q --root="$root" mask {apt-daily,apt-daily-upgrade,fstrim,e2scrub_all,dpkg-db-backup}.timer \
    {ldconfig,e2scrub_reap}.service
  printf '[Manager]\nDefaultTimeoutStartSec=1h\nDefaultDeviceTimeoutSec=1h\n' >>"$root/etc/systemd/system.conf"
  tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
  echo root:appliance | chroot "$root" chpasswd -c SHA512
  ssh-keygen -qt ed25519 -N '' -C lab -f "$2/key"
  install -D -m 600 "$2/key.pub" "$root/root/.ssh/authorized_keys"
  echo "$APPLIANCE_ADDRESS $(cut -d' ' -f1,2 "$root/etc/ssh/ssh_host_ed25519_key.pub")" >"$2/known_hosts"
  rm -rf "$root"/var/{cache/apt,lib/apt/lists}/*
}

# appliance_system_disk WORK makes WORK/disk1 of WORK/root. It writes GRUB's files itself, because grub-install would
# have to mount the disk.
appliance_system_disk() {
  local root=$1/root esp=$1/esp kernel folder options='console=tty0 console=ttyS0'
  options+=' no5lvl mitigations=off clearcpuid=erms,fsrm cryptomgr.notests' # Emulating these features is slow.
  kernel=$(ls "$root/lib/modules")
  mkdir -p "$root"/boot/{efi,grub} "$esp"/EFI/{debian,BOOT}
  printf 'GRUB_TIMEOUT=0\nGRUB_DISTRIBUTOR=Debian\nGRUB_CMDLINE_LINUX="%s"\n' "$options" >"$root/etc/default/grub"
  cat >"$root/boot/grub/grub.cfg" <<TEXT
set timeout=0
menuentry 'Debian GNU/Linux' {
  linux /boot/vmlinuz-$kernel root=UUID=$APPLIANCE_ROOT_UUID ro $options quiet
  initrd /boot/initrd.img-$kernel
}
TEXT
  for folder in "$esp"/EFI/*; do
    cp "$root/usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed" "$folder/grubx64.efi"
    # shellcheck disable=SC2016 # GRUB expands them
    printf 'search.fs_uuid %s root\nset prefix=($root)/boot/grub\nconfigfile $prefix/grub.cfg\n' \
      $APPLIANCE_ROOT_UUID >"$folder/grub.cfg"
  done
  cp "$root/usr/lib/shim/shimx64.efi.signed" "$esp/EFI/debian/shimx64.efi"
  cp "$root/usr/lib/shim/shimx64.efi.signed" "$esp/EFI/BOOT/BOOTX64.EFI"
  truncate -s 1G "$1/disk1"
  sgdisk -n 1:1M:+63M -t 1:ef00 -n 2:64M:+958M "$1/disk1" >/dev/null
  mkfs.vfat -F 32 -i E5B00001 -h 2048 -C "$1/fat" $((63 * 1024)) >/dev/null
  mcopy -s -i "$1/fat" "$esp/EFI" ::
  dd if="$1/fat" of="$1/disk1" bs=1M seek=1 conv=notrunc,sparse status=none
  mke2fs -qFt ext4 -U $APPLIANCE_ROOT_UUID -E offset=$((64 << 20)),nodiscard,lazy_itable_init=0 \
    -d "$root" "$1/disk1" 958M
}

# appliance_pack WORK OVA: the descriptor comes first, and the manifest second. The NVRAM file has VMware's signature
# and size, and no content.
appliance_pack() (
  cd "$1" || exit
  for disk in 1 2; do
    qemu-img convert -f raw -O vmdk -o subformat=streamOptimized,adapter_type=lsilogic disk$disk erp-$disk.vmdk
  done
  printf MRVN >erp-3.nvram
  truncate -s 270840 erp-3.nvram
  files=(erp-1.vmdk erp-2.vmdk erp-3.nvram)
  cp "$LAB_SOURCES/machine/erp.ovf" .
  for file in "${files[@]}"; do sed -i "s/@$file@/$(stat -c %s "$file")/" erp.ovf; done
  sha256sum erp.ovf "${files[@]}" | awk '{ print "SHA256(" $2 ")= " $1 }' >erp.mf
  tar --format=ustar -cf "$2" erp.ovf erp.mf "${files[@]}"
)
