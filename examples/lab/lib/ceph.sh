# shellcheck shell=bash
# A Ceph cluster of one monitor, manager and OSD, with its data in memory. It listens
# on this machine's address in the lab, so a host that is cut off loses it.

# command_ceph [hang|resume]
command_ceph() {
  need_root
  need_lab
  local dir=$LAB_DIR/ceph address=10.77.$LAB_X.1 osd
  export CEPH_CONF=$dir/ceph.conf
  case $* in
    '')
      [[ $LAB_POOL =~ ^[a-z][a-z0-9_-]*$ ]] || die "ceph: '$LAB_POOL' isn't a name for a pool"
      lab_lock
      [ -s "$dir/key" ] || ceph_up
      [ -e "$dir/pool.$LAB_POOL" ] || ceph_make_pool
      ceph_report
      ;;
    hang | resume)
      osd=$(recall "$dir/osd.pid") || die "lab $LAB_NAME has no Ceph; 'lab ceph' starts it"
      if [ "$1" = hang ]; then
        kill -STOP "$osd"
      else
        kill -CONT "$osd"
        ceph_admin osd down 0 # after a long stop it would wait for its leases forever
      fi
      ;;
    *) die "ceph: '$*' is neither hang nor resume" ;;
  esac
}

ceph_run() { timeout 120 "$@" 2>>"$dir/out" 9>&- || die "$1 failed: $(tail -n 3 "$dir/out")"; }

ceph_admin() { ceph_run ceph "$@" >>"$dir/out"; }

# ceph_launch KIND ID
ceph_launch() {
  setsid "ceph-$1" -f -i "$2" </dev/null >>"$dir/out" 2>&1 9>&- &
  remember "$dir/$1.pid" "$!" || die "ceph-$1 doesn't start; see $dir/out"
}

# ceph_user NAME MON_CAPS OSD_CAPS MGR_CAPS
ceph_user() {
  ceph_run ceph-authtool "$dir/keyring" -g -n "$1" --cap mon "$2" --cap osd "$3" --cap mgr "$4"
}

ceph_up() {
  local id
  need_extra ceph
  ceph_down
  rm -rf "$dir"
  mkdir -p "$dir"/{mon,mgr,osd,modules}
  id=$(</proc/sys/kernel/random/uuid)
  ceph_settings >"$CEPH_CONF"
  ceph_run ceph-authtool -C "$dir/keyring" -g -n mon. --cap mon 'allow *'
  ceph_user client.admin 'allow *' 'allow *' 'allow *'
  ceph_user client.novaplan 'profile rbd, allow command "osd blocklist"' 'profile rbd' 'profile rbd'
  ceph_user mgr.a 'allow profile mgr' 'allow *' 'allow *'
  ceph_user osd.0 'allow profile osd' 'allow *' 'allow profile osd'
  ceph_run monmaptool --create --fsid "$id" --addv a "[v2:$address:3300,v1:$address:6789]" "$dir/monmap"
  ceph_run ceph-mon -i a --mkfs --monmap "$dir/monmap"
  ceph_launch mon a
  wait_for 60 ceph_listens || die "Ceph's monitor doesn't listen; see $dir"
  ceph_launch mgr a
  ceph_admin osd new "$id"
  ceph_run ceph-osd -i 0 --mkfs --osd-uuid "$id"
  ceph_launch osd 0
  ceph_run ceph-authtool "$dir/keyring" -p -n client.novaplan >"$dir/key"
} >/dev/null

ceph_listens() { [ -n "$(ss -Hltn src "$address:6789")" ]; }

# The manager only reports sizes, and starts at once without its modules.
ceph_settings() {
  cat <<CONF
[global]
fsid = $id
mon_host = $address
public_addr = $address
cluster_addr = $address
keyring = $dir/keyring
run_dir = $dir
crash_dir = $dir
log_file = $dir/\$name.log
mon_cluster_log_to_file = false
mon_data = $dir/mon
mon_allow_pool_delete = true
mon_data_avail_crit = 0
mgr_data = $dir/mgr
mgr_module_path = $dir/modules
mgr_stats_period = 1
mgr_tick_period = 1
osd_data = $dir/osd
osd_objectstore = memstore
memstore_device_bytes = $((32 << 30))
osd_pool_default_size = 1
osd_pool_default_pg_num = 4
osd_enable_op_tracker = false
mon_enable_op_tracker = false
osd_client_watch_timeout = 10
paxos_propose_interval = 0.05
paxos_min_wait = 0.01
ms_async_op_threads = 1
osd_op_num_shards = 1
osd_op_num_threads_per_shard = 1
CONF
  # By default the daemons format debug messages too, to print them after a crash.
  printf 'debug_%s = 0\n' auth mon monc mgr mgrc paxos osd memstore objclass rocksdb heartbeatmap
}

ceph_make_pool() {
  ceph_admin osd pool create "$LAB_POOL"
  ceph_run rbd pool init "$LAB_POOL"
  wait_for 60 ceph_has_size || die "Ceph reports no size; see $dir"
  touch "$dir/pool.$LAB_POOL"
}

ceph_has_size() { [[ $(ceph_run rados df --format json) =~ \"total_space\":[1-9] ]]; }

ceph_report() {
  if [ -n "$LAB_JSON" ]; then
    printf '{"monitor": "%s", "user": "novaplan", "key": "%s", "pool": "%s", "conf": "%s"}\n' \
      "$address:6789" "$(<"$dir/key")" "$LAB_POOL" "$CEPH_CONF"
    return
  fi
  cat <<HCL
pool "$LAB_POOL" { # rbd -c $CEPH_CONF ls $LAB_POOL
  type = "rbd"
  ceph {
    pool     = "$LAB_POOL"
    monitors = ["$address:6789"]
    user     = "novaplan"
    key      = "$(<"$dir/key")"
  }
}
HCL
}

ceph_down() {
  local kind
  for kind in osd mgr mon; do end_remembered "$LAB_DIR/ceph/$kind.pid"; done
}
