# shellcheck shell=bash
# Has an example use the two machines whose folder is MACHINES. Examples switch their kvm1 off, so that is the machine
# kvm2, which serves no leases.

machines() { "$checkout/examples/lab/machines" -name "${MACHINES##*/}" "$@"; }

# These examples begin and end with the same guest. It takes minutes to create, so each passes its fleet on to the next.
plain='history migrate-cold pause precache reboot rebuild rescue security-group snapshot stop suspend terminate trash'
passed_on=$MACHINES/passed-on

real_hosts() {
  local other=kvm2 unused=kvm3 guest=$MACHINES/fleet/counter.qcow2 pair
  ! grep -q kvm3 "$operations/${0##*/}" || other=kvm3 unused=kvm2
  sed -i "/^host \"$unused\"/,/^$/d; s/10\.77\.0\./10.99.0./g" fleet.np.hcl
  for pair in kvm1:kvm2 "$other:kvm1"; do
    sed -i "s|\"sim://${pair%:*}\"|\"qemu+unix:///system?socket=$MACHINES/${pair#*:}.sock\"\n\
  peer_uri = \"qemu+ssh://root@${pair#*:}/system\"|" fleet.np.hcl
  done
  sed -i '/peer_uri/a\  capacity { vcpus = 4 }' fleet.np.hcl # An emulated host has one.
  sed -i '/disk /{s/256M/64M/; s/512M/96M/}' fleet.np.hcl # Each byte of a new volume is written.
  case ${0##*/} in
    config-drive | console | resize-running | volume) guest=$("$lab" guest) ;;
    *) sed -i '/ram /{s/128M/32M/; s/256M/48M/}; /disk /{s/64M/24M/; s/96M/32M/}' fleet.np.hcl ;;
  esac
  ln -s "$guest" linux.qcow2
  ln -s "$guest" rescue.qcow2
  qemu-img convert -O qcow2 -o cluster_size=128k "$guest" next.qcow2
  if [[ -d $passed_on && " $plain lock resize-revert " == *" ${0##*/} "* ]]; then
    mv "$passed_on/.novaplan" .
  else
    empty_hosts
  fi
  rm -rf "$passed_on"
  export XDG_CONFIG_HOME=$MACHINES/config
}

# shellcheck disable=SC2154 # The caller has the example's status.
end_lab() {
  [[ $status != 0 || " $plain " != *" ${0##*/} "* ]] || { mkdir "$passed_on" && mv .novaplan "$passed_on"; }
}

# shellcheck disable=SC2016 # The hosts expand it.
empty_hosts() {
  local host
  for host in kvm1 kvm2; do
    machines exec $host 'for d in $(virsh list --all --name); do virsh "destroy $d; undefine $d --managed-save"; done
      for claim in $(virsh -q secret-list | cut -c 2-37); do virsh secret-undefine $claim; done
      rm -f /var/lib/libvirt/images/np-*; vgchange -aln san' &>/dev/null
  done
  machines exec kvm1 'lvremove -f san' >/dev/null
}

lvm_pool() {
  printf '%s\n' 'pool "shared" {' 'type = "logical"' 'volume_group = "san"' 'shared = true' '}' \
    'fencing {' 'enabled = false' 'leases = "/srv/vms/leases"' '}'
}

# shellcheck disable=SC2016
wait_for_guests() {
  local host
  for host in kvm1 kvm2; do
    [ ! -S "$MACHINES/$host.sock" ] || machines exec $host 'for d in $(virsh list --state-running --name); do
      grep -qam1 " count=" <(tail -n 0 -F /var/log/libvirt/qemu/$d-serial0.log 2>&1); done'
  done
}

power_off() {
  machines power-off kvm2
  rm -f "$MACHINES/kvm2.sock"
}

power_on() {
  machines up >/dev/null
  machines exec kvm2 -O forward -L "$MACHINES/kvm2.sock:/run/libvirt/libvirt-sock"
}

run_program() {
  case ${0##*/}:$1 in resize*:apply | volume:apply | lock:apply | update:apply) extend_volumes ;; esac
  setpriv --pdeathsig KILL "$program" "$@"
}

# extend_volumes does what a plan asks for if a disk is to grow.
extend_volumes() {
  local advice commands manager=kvm1 other=kvm2
  advice=$("$program" plan 2>&1) || true
  commands=$(grep -o 'old=.*' <<<"$advice") || return 0
  [[ $advice != *'run on kvm1'* ]] || manager=kvm2 other=kvm1
  machines exec $manager "$commands"
  machines exec $other 'vgchange --refresh san'
}
