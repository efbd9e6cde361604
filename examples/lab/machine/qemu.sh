# shellcheck shell=bash
# One machine: its QEMU, and the login to it. Every QEMU runs in the switch's namespace, where `down` finds it.

BOOT_SECONDS=1200

# machine_launch HOST DRIVE starts its QEMU. That is the one of the hosts' own release, in whose emulated
# processor KVM is known to work.
machine_launch() {
  local dir=$LAB_DIR/$1 n=${1#kvm} tree libraries cell board=() processor=(-accel kvm -cpu host -smp 2)
  local options="root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 systemd.hostname=$1"
  options+=" systemd.machine_id=0000000000004000800000000000001$n"
  tree=$(release_dir "$HOST_TREE")
  libraries=$tree/usr/lib/x86_64-linux-gnu
  if [ "$(<"$LAB_DIR/virt-type")" = qemu ]; then
    processor=(-accel tcg -cpu 'EPYC,+svm,+npt,+vgif,-smap')
    options+=' mitigations=off norandmaps nowatchdog init_on_alloc=0 cryptomgr.notests tsc=reliable no_timer_check'
    options+=' kvm.halt_poll_ns=0 systemd.default_timeout_start_sec=20min systemd.default_device_timeout_sec=20min'
  fi
  if [ -e "$LAB_DIR/numa" ]; then # The spare device, 1234:11e8, has another address on each host.
    board=(-smp '2,sockets=2' -machine kernel-irqchip=split -device 'intel-iommu,intremap=on' -device "edu,addr=1$n.0")
    for cell in 0 1; do
      board+=(-object "memory-backend-ram,id=ram$cell,size=1G" -numa "node,cpus=$cell,memdev=ram$cell")
    done
    options+=' intel_iommu=on iommu=pt'
  fi
  mkdir -p "$dir"
  in_network ip link show "$1" >/dev/null 2>&1 || in_network ip tuntap add "$1" mode tap
  in_network ip link set "$1" master lan up
  QEMU_MODULE_DIR=$libraries/qemu in_network "$libraries/ld-linux-x86-64.so.2" --library-path "$libraries" \
    "$tree/usr/bin/qemu-system-x86_64" -L "$tree/usr/share/qemu" -L "$tree/usr/share/seabios" \
    -nodefaults -display none -daemonize -pidfile "$dir/pid" -serial "file:$dir/serial.log" \
    -machine q35,sata=off,smbus=off "${processor[@]}" -m 2G -uuid "00000000-0000-4000-8000-00000000001$n" \
    -kernel "$tree"/boot/vmlinuz-* -initrd "$tree"/boot/initrd.img-* -append "$options" "${board[@]}" \
    -drive "$2,if=none,id=root" -device virtio-blk-pci,drive=root \
    -drive "file=$LAB_DIR/lun,format=raw,file.locking=off,if=none,id=lun" -device virtio-blk-pci,drive=lun,share-rw=on \
    -netdev "tap,id=lan,ifname=$1,script=no,downscript=no" \
    -device "virtio-net-pci,netdev=lan,mac=52:54:99:00:00:1$n,romfile=" -device virtio-rng-pci -device i6300esb \
    </dev/null >"$dir/qemu.log" 2>&1 9>&- || die "$1 doesn't start: $(tail -n 1 "$dir/qemu.log")"
  remember "$dir/qemu.pid" "$(<"$dir/pid")"
}

machine_is_off() { ! recall "$LAB_DIR/$1/qemu.pid" >/dev/null; }

machine_wait() {
  wait_for $BOOT_SECONDS machine_answers "$1" || die "$1 doesn't answer; see $LAB_DIR/$1/serial.log"
}

machine_answers() {
  ! machine_is_off "$1" || die "$1 is off; see $LAB_DIR/$1/serial.log"
  machine_ssh "$1" 'systemctl is-system-running --wait; virsh version' </dev/null >/dev/null 2>&1 && return
  sleep 1
  return 1
}

# machine_ssh HOST COMMAND shares one login, because an emulated host takes seconds for each.
machine_ssh() {
  in_network ssh -F "$LAB_DIR/ssh_config" -o ControlMaster=auto -o ControlPersist=yes -o ConnectTimeout=120 \
    -o "ControlPath=$LAB_DIR/$1/ssh" -o BatchMode=yes "root@$1" "${@:2}" 9>&-
}

in_network() { nsenter "--net=/run/netns/$LAB_NET.switch" "$@"; }

# use_disk DIR writes the settings with which ssh reaches the machines that boot from that disk.
use_disk() {
  local host
  ln -sfn "$1" "$LAB_DIR/base"
  {
    echo 'StrictHostKeyChecking accept-new' # for guests
    for host in kvm{1..9}; do printf 'Host %s\n  HostName %s\n' "$host $host.example.org" "10.99.0.1${host#kvm}"; done
  } | write_ssh_client "$1"
}
