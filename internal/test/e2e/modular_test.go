//go:build lab

package e2e

import (
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/s3test"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

var modularRounds = flag.Int("modular.rounds", 2000, "how many rounds TestModularHostsStayAsTheyAre runs")

// busyGuests have replicas, and backups on a share with copies in a bucket. Half of the backups are encrypted.
const busyGuests = `
instance "db" {
  count  = 8
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  replica { interval = "10s" }
  backup {
    interval     = "24h"
    pool         = pool.shared
    copy_to      = bucket.far
    encrypt_with = count.index % 2 == 0 ? backup_key.main : null
  }
}
`

// daemonUse is what one of libvirt's daemons holds.
type daemonUse struct{ connections, descriptors, memoryKiB int }

// TestModularHostsStayAsTheyAre keeps a server busy on hosts whose daemon forwards everything, as virtproxyd does. Such
// a daemon never frees a client that has used a stream. There is a night of backups for each 200 rounds.
func TestModularHostsStayAsTheyAre(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel() // It mostly waits, for nearly an hour.
	lab := labtest.Up(t, 2, labtest.Traits("kvm1", "proxy"), labtest.Traits("kvm2", "proxy"))
	f := &fleet{t: t, lab: lab, dir: t.TempDir(), config: t.TempDir(), image: lab.CounterImage(), served: true}
	f.patience = 15 * time.Minute
	f.use("e2e", "12", busyGuests)
	f.edit("hosts.np.hcl", "${each.key}/system", "${each.key}:16510/system")
	f.write("offsite.np.hcl", offsiteBlocks(t, s3test.Start(t), filepath.Join(t.TempDir(), "key")))
	serve(f, "")
	f.apply()

	var first map[string]daemonUse
	for rounds, nights := 0, 0; rounds < *modularRounds; {
		guests := f.changeAndReplicate(rounds)
		if rounds += len(guests); rounds >= nights*200 {
			f.run(append([]string{"backup", "-auto-approve"}, guests...)...).ok()
			nights++
			t.Logf("after %d rounds and %d nights: %+v", rounds, nights, f.daemonUse())
		}
		if first == nil && rounds >= 100 {
			first = f.daemonUse()
			t.Logf("after %d rounds: %+v", rounds, first)
		}
	}
	for name, last := range f.daemonUse() {
		// The server keeps as many connections as it has ever needed at once. The C library keeps some freed memory.
		was := first[name]
		if t.Logf("%s had %+v, and has %+v", name, was, last); last.connections > was.connections+4 ||
			last.descriptors > was.descriptors+12 || last.memoryKiB > was.memoryKiB+16<<10 {
			t.Errorf("%s has grown", name)
		}
	}
}

// changeAndReplicate writes to each guest's disk, waits until all replicas have that, and returns the guests.
func (f *fleet) changeAndReplicate(n int) (guests []string) {
	writes := map[string][]string{}
	for _, in := range f.status().Instances {
		guests = append(guests, in.Address)
		writes[in.HostName] = append(writes[in.HostName], fmt.Sprintf("qemu-monitor-command %s --hmp "+
			`'qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -P %d %dk 128k"'`,
			in.Domain, 1+n%255, 32<<10+n%512*128))
	}
	for host, script := range writes {
		f.lab.Virsh(host, strings.Join(script, ";"))
	}
	written := time.Now()
	for behind := guests[0]; behind != ""; {
		time.Sleep(2 * time.Second)
		behind = ""
		for _, in := range f.status().Instances {
			if in.Replica == nil || !in.Replica.At.After(written) {
				behind = fmt.Sprintf("%s: %+v", in.Address, in.Replica)
			}
		}
		if time.Since(written) > f.patience {
			f.t.Fatal("a replica stays behind: ", behind)
		}
	}
	return guests
}

// daemonUse returns the least that each daemon holds within a few seconds, because rounds go on meanwhile.
func (f *fleet) daemonUse() map[string]daemonUse {
	all := map[string]daemonUse{}
	for _, h := range f.lab.Hosts {
		for name, pidFile := range map[string]string{"libvirtd": "libvirtd.pid", "forwarder": "forwarder/pid"} {
			pid, err := os.ReadFile(filepath.Join(filepath.Dir(h.Socket), pidFile))
			f.must(err)
			least := daemonUse{math.MaxInt, math.MaxInt, math.MaxInt}
			for range 10 {
				out, err := exec.Command("sh", "-c", `ls -l /proc/$0/fd | grep -c socket:; ls /proc/$0/fd | wc -l
					awk '$1 == "RssAnon:" { print $2 }' /proc/$0/status; sleep 0.3`, strings.TrimSpace(string(pid))).Output()
				f.must(err)
				var now daemonUse
				_, err = fmt.Sscan(string(out), &now.connections, &now.descriptors, &now.memoryKiB)
				f.must(err)
				least = daemonUse{min(least.connections, now.connections), min(least.descriptors, now.descriptors),
					min(least.memoryKiB, now.memoryKiB)}
			}
			all[h.Name+" "+name] = least
		}
	}
	return all
}
