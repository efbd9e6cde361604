# shellcheck shell=bash
# A BMC for a host: OpenIPMI's simulator, which calls bmc-power. It listens on this
# machine's address in the lab, so it answers while its host is dead or cut off.

# command_bmc HOST [FAULT|log]
command_bmc() {
  need_host "$@"
  local dir=$LAB_DIR/$1/bmc port=$((6230 + ${1#kvm})) word=${2:-}
  [[ $# -le 2 && $word =~ ^(|ok|silent|stuck|lying|slow|log)$ ]] ||
    die "bmc: '${*:2}' isn't one of ok, silent, stuck, lying, slow and log"
  recall "$dir/pid" >/dev/null || bmc_launch "$1" "$dir" "$port"
  case $word in
    '') bmc_fence_block "$port" ;;
    log) cat "$dir/log" ;;
    silent) kill -STOP "$(recall "$dir/pid")" ;;
    *)
      echo "$word" >"$dir/fault"
      kill -CONT "$(recall "$dir/pid")"
      ;;
  esac
}

# Without the cipher, ipmitool spends 10 s asking the simulator for a list of them.
bmc_fence_block() {
  cat <<HCL
fence {
  agent   = "fence_ipmilan"
  options = { ip = "10.77.$LAB_X.1", ipport = $1, username = "labadmin", password = "lab-secret", lanplus = true, cipher = 3 }
}
HCL
}

# bmc_launch HOST DIR PORT
bmc_launch() {
  local dir=$2
  need_extra fencing
  lab_lock
  ! recall "$dir/pid" >/dev/null || return 0
  mkdir -p "$dir/state"
  touch "$dir/log" "$dir/fault"
  ln -sf "$LAB_SOURCES/lib/bmc-power" "$dir/power" # this path needs no quotes
  printf '%s\n' 'mc_setbmc 0x20' 'mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02' 'mc_enable 0x20' >"$dir/emu"
  cat >"$dir/conf" <<CONF
name "$1"
set_working_mc 0x20
startlan 1
  addr 10.77.$LAB_X.1 $3
  priv_limit admin
  allowed_auths_admin md5
  guid $(tr -d - <"$LAB_DIR/$1/uuid")
endlan
chassis_control "$dir/power $LAB_ROOT $LAB_NAME $1"
user 2 true "labadmin" "lab-secret" admin 10 md5
CONF
  setsid ipmi_sim -n -c "$dir/conf" -f "$dir/emu" -s "$dir/state" </dev/null >>"$dir/out" 2>&1 9>&- &
  if ! remember "$dir/pid" "$!" || ! wait_for 20 bmc_listens "$3"; then
    die "the BMC of $1 doesn't listen; see $dir/out"
  fi
}

bmc_listens() { [ -n "$(ss -Hlun src "10.77.$LAB_X.1:$1")" ]; }

# bmc_down ends each BMC with its process group, which has the commands that still wait.
bmc_down() {
  local file pid
  for file in "$LAB_DIR"/kvm*/bmc/pid; do
    if pid=$(recall "$file"); then kill -KILL -- "-$pid"; fi
    end_remembered "$file"
  done
}
