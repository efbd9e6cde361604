# shellcheck shell=bash
# Whether guests run with KVM. In some virtual machines /dev/kvm opens and still can't
# run a whole guest, so only a boot settles it.

# KVM that needs longer than this is slower than emulation.
KVM_BOOT_SECONDS=10

# choose_virt_type sets LAB_VIRT_TYPE for a new lab. A lab that exists keeps its type,
# because its guests were defined with it.
choose_virt_type() {
  if [ -n "$LAB_VIRT_TYPE" ]; then
    [[ $LAB_VIRT_WANTED == auto || $LAB_VIRT_WANTED == "$LAB_VIRT_TYPE" ]] ||
      die "lab $LAB_NAME runs with $LAB_VIRT_TYPE; for $LAB_VIRT_WANTED, 'lab down' first"
    return
  fi
  LAB_VIRT_TYPE=$LAB_VIRT_WANTED
  [ "$LAB_VIRT_TYPE" != auto ] || LAB_VIRT_TYPE=${NOVAPLAN_LAB_VIRT_TYPE:-auto}
  [ "$LAB_VIRT_TYPE" != auto ] || LAB_VIRT_TYPE=$(best_virt_type)
  [ "$LAB_VIRT_TYPE" = qemu ] || kvm_opens || die "/dev/kvm doesn't open on this machine; use -virt-type qemu"
}

kvm_opens() { [ -c /dev/kvm ] && { true <>/dev/kvm; } 2>/dev/null; }

# best_virt_type prints kvm or qemu. The answer is kept until the machine boots again.
best_virt_type() (
  answer=$LAB_ROOT/cache/virt-type.$(</proc/sys/kernel/random/boot_id)
  mkdir -p "$LAB_ROOT/cache"
  exec 8>"$LAB_ROOT/cache/virt-type.lock"
  flock 8
  if [ -s "$answer" ]; then
    cat "$answer"
  elif ! kvm_opens || ! image=$(command_guest); then
    echo qemu
  elif guest_boots_with_kvm "$image"; then
    echo kvm | tee "$answer"
  else
    echo "lab: no guest boots with this machine's /dev/kvm, so guests are emulated; see ${answer%.*}.log" >&2
    echo qemu | tee "$answer"
  fi
)

# guest_boots_with_kvm IMAGE: timeout ends QEMU even if this script is killed.
guest_boots_with_kvm() {
  local serial pid log=$LAB_ROOT/cache/virt-type.log
  exec {serial}< <(exec timeout -k 1 $KVM_BOOT_SECONDS qemu-system-x86_64 -accel kvm -machine q35 -cpu host \
    -m 128 -nodefaults -display none -no-reboot -serial stdio -drive "file=$1,format=qcow2,if=virtio,snapshot=on" \
    </dev/null 2>&1 8>&- 9>&-)
  pid=$!
  # After an error of KVM, QEMU only pauses the guest.
  sed -E '/novaplan-guest: ready|KVM internal error|KVM: entry failed/q' <&"$serial" >"$log"
  end_process "$pid"
  exec {serial}<&-
  grep -qa 'novaplan-guest: ready' "$log"
}
