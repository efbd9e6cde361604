# shellcheck shell=bash
# Traits make a host differ from the others. A host keeps them in its file `traits`, as
# the user wrote them. host.sh turns them into settings, and enter.sh into mounts.

declare -A TRAIT=()

# read_traits DIR sets TRAIT to the traits of the host in that folder.
read_traits() {
  local list=''
  [ ! -e "$1/traits" ] || read -r list <"$1/traits"
  parse_traits "$list"
}

# parse_traits LIST sets TRAIT. A trait without a value gets its own name as one.
parse_traits() {
  local word
  TRAIT=()
  for word in ${1//,/ }; do TRAIT[${word%%=*}]=${word#*=}; done
}

has_trait() { [ -n "${TRAIT[$1]:-}" ]; }

# check_host_options checks every -host before anything is changed.
check_host_options() {
  local option host word words seen=' '
  for option in "${LAB_TRAITS[@]}"; do
    [[ $option =~ ^kvm[1-9][0-9]?:[^[:space:]]*$ ]] ||
      die "-host '$option': write HOST:TRAIT,TRAIT without blanks, as in kvm2:release=trixie,lang=de"
    host=${option%%:*}
    [[ $seen != *" $host "* ]] || die "-host $host is given twice; join its traits with commas"
    seen+="$host "
    IFS=, read -ra words <<<"${option#*:}"
    for word in "${words[@]}"; do
      check_trait "$host" "$word"
      [[ $seen != *" $host:${word%%=*} "* ]] || die "-host $host: ${word%%=*} is given twice"
      seen+="$host:${word%%=*} "
    done
  done
}

# check_trait HOST WORD
check_trait() {
  local name=${2%%=*} pattern hint drivers='interface|network|nodedev|nwfilter|secret|storage'
  case $name in
    release) pattern="=($LAB_RELEASES)" hint="release=$LAB_RELEASES" ;;
    lang) pattern='=de' hint=lang=de ;;
    user) pattern='=libvirt-qemu' hint=user=libvirt-qemu ;;
    names) pattern='=none' hint=names=none ;;
    without) pattern="=($drivers)(\\+($drivers))*" hint="without=DRIVER+DRIVER, from ${drivers//|/, }" ;;
    clock) pattern='=[+-][0-9]{1,6}[smhd]' hint='an offset in s, m, h or d, as in clock=+10m' ;;
    var) pattern='=([1-9][0-9]{1,4}M|[1-9][0-9]?G)' hint='a size from 10M to 99G, as in var=64M' ;;
    pool) pattern='=ro' hint=pool=ro ;;
    shared) pattern='=(squash|refuse)' hint='shared=squash|refuse' ;;
    proxy | kvm | userfaultfd) pattern='' hint="$name without a value" ;;
    *) die "-host $1: unknown trait '$2'; 'lab help' lists the traits" ;;
  esac
  [[ $2 =~ ^$name$pattern$ ]] || die "-host $1: '$2': write $hint"
}

# provide_traits makes sure that this machine has what the -host options need.
provide_traits() {
  local option host
  for option in "${LAB_TRAITS[@]}"; do
    host=${option%%:*}
    [ "${host#kvm}" -le "$(wanted_count)" ] ||
      die "-host $host: the lab has $(wanted_count) hosts; add -n ${host#kvm}"
    check_disk_is_kept "$host" "${option#*:}"
    parse_traits "${option#*:}"
    ! has_trait kvm || [ -c /dev/kvm ] || die "-host $host: this machine has no /dev/kvm"
    ! has_trait userfaultfd || grep -qw userfaultfd /proc/misc ||
      die "-host $host: this kernel has no /dev/userfaultfd"
    ! has_trait proxy || need_package python3
    ! has_trait var || need_package e2fsprogs
    if has_trait release; then
      release_provide "${TRAIT[release]}"
      continue
    fi
    ! has_trait lang || need_package libvirt-l10n
    ! has_trait clock || need_package libfaketime
    ! has_trait shared || need_package bindfs
  done
}

# check_disk_is_kept HOST LIST: another disk would hide the files of the host's guests.
check_disk_is_kept() {
  [ -e "$LAB_DIR/$1/uuid" ] || return 0
  read_traits "$LAB_DIR/$1"
  local had=${TRAIT[var]:-}
  parse_traits "$2"
  [ "$had" = "${TRAIT[var]:-}" ] || die "-host $1: var can't change on a host that exists; 'lab down' first"
}

# store_traits records the -host options. It stops the daemons of a host whose traits
# change, so that `up` starts them with the new ones.
store_traits() {
  local option dir had
  for option in "${LAB_TRAITS[@]}"; do
    dir=$LAB_DIR/${option%%:*} had=''
    [ ! -e "$dir/traits" ] || read -r had <"$dir/traits"
    [ "$had" != "${option#*:}" ] || continue
    end_remembered "$dir/proxy.pid"
    end_remembered "$dir/forwarder.pid"
    end_remembered "$dir/libvirtd.pid"
    rm -rf "$dir/cache/qemu"
    mkdir -p "$dir"
    echo "${option#*:}" >"$dir/traits.new"
    mv "$dir/traits.new" "$dir/traits"
  done
}
