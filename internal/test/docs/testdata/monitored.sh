# Leaves a server running on port $1 and Prometheus on port $2. Of three hosts with a guest each, the second has its
# guest stopped, and the third doesn't answer.
set -euo pipefail
mkdir fleet
cat >fleet/fleet.np.hcl <<'END'
host "kvm" {
  count = 3
  name  = "kvm${count.index}"
  uri   = "sim://kvm${count.index}"
  capacity {
    vcpus = 8
    ram   = "16GiB"
  }
}
pool "shared" {
  path   = "/srv/shared"
  shared = true
}
flavor "small" {
  vcpus = 2
  ram   = "1GiB"
  disk  = "5GiB"
}
image "debian" { source = "https://images.example.org/debian-13.qcow2" }
instance "web" {
  count  = 3
  flavor = flavor.small
  image  = image.debian
  pool   = pool.shared
  state  = count.index == 1 ? "stopped" : "running"
}
END
cat >server.hcl <<END
mode             = "sim"
data_dir         = "data"
address          = "127.0.0.1:$1"
look_interval    = "1s"
usage_interval   = "1s"
instance_metrics = "all"
archive { dir = "archives" }
notify "nobody" {
  command { program = "/bin/true" }
}
tls {
  ca   = "ca.pem"
  cert = "server-alpha.pem"
  key  = "server-alpha-key.pem"
}
END
novaplan tls ca create
novaplan tls cert create -server alpha
prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address "127.0.0.1:$2" 2>prometheus.log &
echo $! >prometheus.pid

export NOVAPLAN_ADDR=$PWD/data/sock
serve() {
  novaplan server -config server.hcl 2>server.log &
  echo $! >server.pid
  until novaplan status >/dev/null 2>&1; do kill -0 $!; sleep 0.1; done
}
serve
novaplan apply -auto-approve fleet
novaplan token create -role viewer -name prometheus >token
kill $!
wait $!

echo 'spec_dir = "fleet"' >>server.hcl
NOVAPLAN_SIM_FAULTS='down kvm2' serve
mv token novaplan.token
# The dashboard must show the first operation of its kind, so that comes after a scrape.
until [[ $(curl -s "http://127.0.0.1:$2/api/v1/query?query=novaplan_operations_total") == *'"value"'* ]]; do
  sleep 0.1
done
novaplan reboot -auto-approve -hard 'instance.web[0]'
promtool check config prometheus.yml
curl -sSf --unix-socket data/sock http://localhost/metrics | promtool check metrics
