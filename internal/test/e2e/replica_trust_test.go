//go:build lab

package e2e

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// replicaFile returns the path, outside the hosts, of the file in the guest's replica that has some bytes.
func (f *fleet) replicaFile(content []byte) (file string, at int) {
	f.t.Helper()
	for _, h := range f.lab.Hosts {
		if h.Name != f.instance(replicatedDB).Replica.HostName {
			continue
		}
		files, _ := filepath.Glob(filepath.Join(h.Local.Outside, "np-*.qcow2")) // The pattern is well-formed.
		for _, file := range files {
			if data, err := os.ReadFile(file); err == nil && bytes.Contains(data, content) {
				return file, bytes.Index(data, content)
			}
		}
	}
	f.t.Fatal("the replica lacks the bytes")
	return "", 0
}

// decay changes a sector of the replica that has a pattern, and keeps the file's mtime.
func (f *fleet) decay(pattern byte) {
	f.t.Helper()
	name, at := f.replicaFile(bytes.Repeat([]byte{pattern}, 64<<10))
	was, err := os.Stat(name)
	f.must(err)
	file, err := os.OpenFile(name, os.O_WRONLY, 0)
	f.must(err)
	_, err = file.WriteAt(make([]byte, 512), int64(at))
	f.must(err)
	f.must(file.Close())
	f.must(os.Chtimes(name, time.Time{}, was.ModTime()))
}

// TestDecayedReplicaIsFound spoils a replica before a move, and again before its turn to be compared.
func TestDecayedReplicaIsFound(t *testing.T) {
	tier.Of(t, tier.All)
	f := newCounterFleet(t, 2, fmt.Sprintf(replicated, replicaBlock))
	f.apply()
	f.writeTo(replicatedDB, 1, "write -P 81 0 32M")
	f.awaitRound(replicatedDB)
	f.decay(81)
	f.run("migrate", "-auto-approve", replicatedDB).ok().says("differs from the guest's disk")
	f.holds(f.status().Volumes[0].Path, "-P 81 0 32M")

	f.awaitRound(replicatedDB)
	f.decay(81)
	f.editBlock("db", `interval = "10s"`, "\ninterval = \"10s\"\ncompare_interval = \"10s\"\n")
	for spoilt := time.Now(); !f.instance(replicatedDB).Replica.Compared.After(spoilt); {
		if f.apply(); time.Since(spoilt) > 5*time.Minute {
			t.Fatalf("the replica stays %+v", f.instance(replicatedDB).Replica)
		}
	}
	f.run("migrate", "-auto-approve", "-no-compare", replicatedDB).ok()
	f.holds(f.status().Volumes[0].Path, "-P 81 0 32M")
}

// TestRoundCrossesTheNetworkOnce counts all that the hosts and the controller send.
func TestRoundCrossesTheNetworkOnce(t *testing.T) {
	tier.Of(t, tier.All)
	f := newCounterFleet(t, 2, fmt.Sprintf(replicated, replicaBlock))
	serve(f, "")
	f.apply()
	f.awaitRound(replicatedDB)
	in := f.instance(replicatedDB)
	f.lab.Virsh(in.HostName, "suspend", in.Domain) // Its own writes aren't to count.
	measure := func(command string) int64 {
		before := f.crossedBytes()
		f.lab.Virsh(in.HostName, "qemu-monitor-command", in.Domain, "--hmp",
			`qemu-io -d /machine/peripheral/virtio-disk1/virtio-backend "`+command+`"`)
		time.Sleep(30 * time.Second) // A question about the round would read the hosts.
		return f.crossedBytes() - before
	}
	idle := min(measure("read 0 512"), measure("read 0 512"))
	for i, changed := range []int64{64 << 10, 4 << 20, 48 << 20} {
		crossed := measure(fmt.Sprintf("write -P %d 0 %d", i+1, changed)) - idle
		t.Logf("%d KiB of changes: %d KiB", changed>>10, crossed>>10)
		if crossed < changed || crossed > changed+changed/10+5<<19 {
			t.Error("that is not once")
		}
	}
}

// crossedBytes returns what the hosts have sent so far, and this machine to them.
func (f *fleet) crossedBytes() int64 {
	interfaces, err := net.Interfaces()
	f.must(err)
	for _, bridge := range interfaces {
		if addresses, _ := bridge.Addrs(); strings.Contains(fmt.Sprint(addresses), f.lab.Gateway+"/") {
			text, err := os.ReadFile("/sys/class/net/" + bridge.Name + "/statistics/tx_bytes")
			f.must(err)
			sent, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
			f.must(err)
			return sent + f.sentBytes()
		}
	}
	f.t.Fatal("the lab has no bridge")
	return 0
}
