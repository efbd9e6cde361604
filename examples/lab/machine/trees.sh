# shellcheck shell=bash
# The Debian trees from which the disks are made. Raise a name's number when its packages change.

HOST_TREE=trixie-host1
GUEST_TREE=trixie-guest3
APPLIANCE_TREE=bookworm-appliance1

# build_host_tree NAME DIR ORIGIN
build_host_tree() {
  local packages=linux-image-amd64,apparmor,iptables,nftables,iputils-ping,adduser
  packages+=,libvirt-daemon-system,libvirt-clients,libvirt-daemon-driver-interface,qemu-system-x86,qemu-utils,ovmf
  packages+=,nfs-kernel-server,lvm2,lvm2-lockd,open-iscsi,tgt,sanlock,ipmitool
  packages+=,libvirt-daemon-plugin-sanlock,libvirt-daemon-plugin-lockd,libvirt-daemon-lock
  packages+=,libvirt-daemon-driver-storage-logical,libvirt-daemon-driver-storage-iscsi
  build_bootable_tree "$packages" "$2" "$3"
}

# build_guest_tree NAME DIR ORIGIN
build_guest_tree() {
  build_bootable_tree linux-image-cloud-amd64,cloud-init,cloud-guest-utils,e2fsprogs,sudo,qemu-guest-agent "$2" "$3"
}

# build_bootable_tree PACKAGES DIR ORIGIN: the initrd gets only the modules that find the disks. cloud-init looks for
# the config drive once, and may do so before udev has loaded a driver.
# shellcheck disable=SC2016 # mmdebstrap expands the hook
build_bootable_tree() {
  bootstrap --include="$1,systemd-sysv,dbus,udev,kmod,iproute2,procps,openssh-server" --dpkgopt=force-confold \
    --essential-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" && cd "$1/etc/initramfs-tools" &&
      printf "%s\n" MODULES=list COMPRESS=gzip RESUME=none >conf.d/lab &&
      printf "%s\n" virtio_pci virtio_blk virtio_scsi sd_mod ext4 >modules' \
    trixie "$2" "$3 trixie main"
}

# build_appliance_tree NAME DIR ORIGIN: a Debian 12 server, with the generic kernel and the signed loaders. To boot
# sooner, its initrd has only those of Debian's usual disk drivers that a virtual machine can need.
# shellcheck disable=SC2016 # mmdebstrap expands the hook
build_appliance_tree() {
  local packages=linux-image-amd64,grub-efi-amd64,grub-efi-amd64-signed,shim-signed,efibootmgr,zstd
  packages+=,systemd-sysv,udev,kmod,iproute2,ifupdown,procps,e2fsprogs,openssh-server,cloud-init
  local unused options=()
  for unused in sound net/{wireless,mac80211,bluetooth} \
    drivers/{gpu,media,staging,iio,infiniband,comedi,net/wireless}; do
    options+=(--dpkgopt="path-exclude=/lib/modules/*/kernel/$unused/*")
  done
  bootstrap --include="$packages" --dpkgopt=force-confold --dpkgopt='path-exclude=/usr/share/man/*' "${options[@]}" \
    --essential-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" && cd "$1/etc/initramfs-tools" &&
      printf "%s\n" MODULES=list RESUME=none >conf.d/lab &&
      printf "%s\n" vmw_pvscsi mptsas mptspi ahci ata_piix virtio_pci virtio_blk virtio_scsi sd_mod ext4 >modules' \
    bookworm "$2" "$3 bookworm main"
}
