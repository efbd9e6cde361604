//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	replicatedDB = "instance.db"
	replicated   = `
volume "data" {
  size = "64MiB"
  pool = pool.local
}

instance "db" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  attach { volume = volume.data }
  %s
}
`
	replicaBlock = `replica { interval = "10s" }
  on_host_loss = "restore"`

	// numbersBlocks fills one block after the other from 3 TiB on, and goes on after a boot where its disk says. It never
	// writes a finished block again, so a lost write stays a gap.
	numbersBlocks = `first=50331648
store() { dd of=/dev/vdc bs=65536 seek=$((first+$1)) count=1 iflag=fullblock conv=notrunc,fsync 2>/dev/null; }
n=$(dd if=/dev/vdc bs=65536 skip=$first count=1 2>/dev/null | tr -dc 0-9)
echo "resumes after ${n:-0}" >/dev/ttyS0
while n=$((n+1)); do
  head -c 65536 /dev/zero | tr '\0' "\\$(printf %o $((n%255+1)))" | store $n && echo $n | store 0 || break
  echo "stored $n" >/dev/ttyS0
  usleep 500000
done`
	firstNumberedByte = 3 << 40
)

// awaitRound waits until the replica has all that was written so far. Without a server, only an apply runs a round.
func (f *fleet) awaitRound(address string) {
	f.t.Helper()
	now := time.Now()
	for deadline := now.Add(max(f.patience, patience)); ; time.Sleep(time.Second) {
		if !f.served {
			f.apply()
		}
		r := f.instance(address).Replica
		if r != nil && r.At.After(now) && r.MovingTo == "" {
			return
		}
		if time.Now().After(deadline) {
			f.t.Fatalf("the replica of %s stays %+v", address, r)
		}
	}
}

// holds fails the test unless qemu-io's read commands succeed on a disk of the guest.
func (f *fleet) holds(file string, reads ...string) {
	f.t.Helper()
	command := []string{"qemu-io", "-r", "-U", file}
	for _, read := range reads {
		command = append(command, "-c", "read -q "+read)
	}
	f.lab.Exec(f.instance(replicatedDB).HostName, command...)
}

// sentBytes returns what all hosts have sent so far.
func (f *fleet) sentBytes() (sum int64) {
	for _, h := range f.lab.Hosts {
		sent, err := strconv.ParseInt(f.lab.Exec(h.Name, "awk", `/eth0:/ { printf "%.0f", $10 }`, "/proc/net/dev"), 10, 64)
		f.must(err)
		sum += sent
	}
	return sum
}

// TestReplicaTakesOver moves a guest onto its replica, and then starts it on the disks that it has left behind.
func TestReplicaTakesOver(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	f := newCounterFleet(t, 2, fmt.Sprintf(replicated, replicaBlock))
	f.apply()
	marker, before := f.marker(replicatedDB), f.ticks(replicatedDB)
	f.writeTo(replicatedDB, 1, "write -P 1 0 2M")
	f.run("migrate", "-auto-approve", replicatedDB).ok().says("replica")
	f.ranOn(before)
	f.writeTo(replicatedDB, 1, "write -P 2 1M 2M")
	f.awaitRound(replicatedDB)
	f.writeTo(replicatedDB, 1, "write -P 3 0 4M")
	dead := f.instance(replicatedDB).HostName
	f.lab.KillHost(dead)
	f.edit("hosts.np.hcl", `"drain" : "active"`, `"drain" : "kvm${each.key}" == "`+dead+`" ? "fenced" : "active"`)
	f.apply()
	if in := f.instance(replicatedDB); in.HostName == dead || f.marker(replicatedDB) != marker {
		t.Errorf("the guest is on %s, or has another root disk", in.HostName)
	}
	f.holds(f.status().Volumes[0].Path, "-P 1 0 1M", "-P 2 1M 2M", "-P 0 3M 1M")
}

// adoptLarge adopts a guest on the first host whose third disk has 4 TiB. novaplan makes none that exceeds its pool.
func (f *fleet) adoptLarge(g labtest.Guest) {
	g.Name = "db"
	f.lab.Boot("kvm1", g)
	f.lab.Exec("kvm1", "sh", "-ec", `virsh destroy db; cd /var/lib/libvirt/images
qemu-img convert -O qcow2 db-config.img db-config.qcow2; qemu-img create -f qcow2 db-data.qcow2 4T
virsh detach-disk db vdb --config
for disk in "db-config.qcow2 vdb" "db-data.qcow2 vdc"; do virsh attach-disk db $PWD/$disk --subdriver qcow2 --config; done
virsh start db; virsh blockpull db vda --wait`) // An overlay would make a drain visit every block of all disks.
	f.write("scheduler.np.hcl", "scheduler { disk_allocation_ratio = 1000 }\n")
	f.apply()
	f.run("adopt", "db").ok()
	f.apply()
}

func (f *fleet) addReplica() {
	f.editBlock("db", `\}$`, replicaBlock+"\n}")
	f.apply()
	f.awaitRound(replicatedDB)
}

// replicaSite has servers, two hosts with links of 1 Gbit/s, and a guest with 2 GiB of data on a disk of 4 TiB.
type replicaSite struct {
	*guarded
	data []string // the reads that must succeed
}

// TestReplicaAtRealSize keeps a guest writing through a drain without a replica, two rolls with one, a power cut and
// its host's return. It logs what each has sent.
func TestReplicaAtRealSize(t *testing.T) {
	tier.Of(t, tier.All)
	s := &replicaSite{guarded: newGuarded(t, 2, fencePatience, nil)}
	s.patience = 10 * time.Minute
	s.adoptLarge(labtest.Guest{Command: numbersBlocks})
	s.markers["db"] = s.marker(replicatedDB)
	s.stored()
	for _, h := range s.lab.Hosts {
		s.lab.Exec(h.Name, strings.Fields("tc qdisc add dev eth0 root tbf rate 1gbit burst 1mb latency 50ms")...)
	}
	for range 32 {
		s.addData()
	}
	before := s.ticks(replicatedDB)
	s.measure("a drain without a replica", func() { s.roll("-no-reboot", "-run", "true") })
	s.measure("the first round", s.addReplica)
	s.rollOntoReplica("a drain onto the replica", "-no-reboot", "-run", "true")
	script, err := filepath.Abs("../../../examples/lab/lab")
	s.must(err)
	s.rollOntoReplica("a roll with a reboot", "-run", fmt.Sprintf(
		`for c in kill-host start-host; do %s $c -name %s "$HOST"; done`, script, s.lab.Name))
	s.ranOn(before)
	s.failOver()
	s.rollOntoReplica("a drain back to the host that had died", "-no-reboot", "-run", "true")
	s.settled()
}

// stored waits for the guest's next block, and returns its number.
func (s *replicaSite) stored() int {
	return s.lastNumber(s.hears(s.serial(replicatedDB), `stored \d+`))
}

func (s *replicaSite) lastNumber(line string) int {
	words := strings.Fields(line)
	n, err := strconv.Atoi(words[len(words)-1])
	s.must(err)
	return n
}

// addData writes 64 MiB, each time in another 64 GiB of the disk.
func (s *replicaSite) addData() {
	where := fmt.Sprintf("-P %d %dG 64M", len(s.data)+1, 64*len(s.data))
	s.writeTo(replicatedDB, 2, "write "+where)
	s.writeTo(replicatedDB, 2, "flush")
	s.data = append(s.data, where)
}

// measure logs the time and bytes of a deed, returns the latter, and then compares all that was ever written.
func (s *replicaSite) measure(what string, deed func()) int64 {
	s.t.Helper()
	before, began := s.sentBytes(), time.Now()
	deed()
	sent := s.sentBytes() - before
	s.t.Logf("%s: %d MiB in %s", what, sent>>20, time.Since(began).Round(100*time.Millisecond))
	var blocks []string
	for n := s.stored(); n > 0; n-- {
		blocks = append(blocks, fmt.Sprintf("-P %d %d 64k", n%255+1, firstNumberedByte+n<<16))
	}
	s.holds(s.disksOf(replicatedDB)["vdc"], append(blocks, s.data...)...)
	return sent
}

// roll services the guest's host.
func (s *replicaSite) roll(flags ...string) {
	s.t.Helper()
	host := s.instance(replicatedDB).HostName
	s.run(append([]string{"roll", "-auto-approve", "-no-rebalance", host}, flags...)...).ok()
	if s.instance(replicatedDB).HostName == host {
		s.t.Fatalf("the guest is still on %s", host)
	}
}

// rollOntoReplica bounds the bytes of a roll that follows 64 MiB of writes, together with those of the next round.
func (s *replicaSite) rollOntoReplica(what string, flags ...string) {
	s.t.Helper()
	first := s.stored()
	s.awaitRound(replicatedDB)
	before := s.sentBytes()
	s.measure(what, func() {
		s.addData()
		s.roll(flags...)
	})
	s.awaitRound(replicatedDB)
	const memory = 128 << 20
	sent, changed := s.sentBytes()-before, 64<<20+int64(s.stored()-first)<<16
	if sent > memory+2*changed {
		s.t.Errorf("%s and the next round have sent %d MiB for %d MiB of changes", what, sent>>20, changed>>20)
	}
}

// failOver cuts the power of the guest's host, and lets that return. Its disk must be kept as it was.
func (s *replicaSite) failOver() {
	s.t.Helper()
	safe := s.stored()
	s.awaitRound(replicatedDB)
	dead, old := s.instance(replicatedDB).HostName, s.disksOf(replicatedDB)["vdc"]
	last := s.stored()
	s.measure("a failover", func() {
		s.lab.KillHost(dead)
		s.comesBack("db", dead)
	})
	log, err := os.ReadFile(s.lab.SerialLog(s.instance(replicatedDB).HostName, s.instance(replicatedDB).Domain))
	s.must(err)
	line, _, _ := strings.Cut(string(log[strings.LastIndex(string(log), "resumes after"):]), "\n")
	if s.t.Logf("block %d was stored last, and the guest %s", last, line); s.lastNumber(line) < safe {
		s.t.Errorf("the replica lacked block %d", safe)
	}
	s.measure("the host's return", func() {
		s.run("unfence", "-auto-approve", dead).ok()
		s.apply()
		s.awaitRound(replicatedDB)
	})
	s.run("trash", "list").ok().says(replicatedDB)
	s.lab.Exec(dead, "qemu-io", "-r", old, "-c", fmt.Sprintf("read -P %d %d 64k", last%255+1, firstNumberedByte+last<<16))
}

// TestFiguresOfRounds measures the processor time of rounds that send 2 MiB of a disk of 4 TiB.
func TestFiguresOfRounds(t *testing.T) {
	tier.Of(t, tier.Manual)
	f := newCounterFleet(t, 2, "")
	server := serve(f, "")
	f.adoptLarge(labtest.Guest{Counter: true})
	f.addReplica()
	in := f.instance(replicatedDB)
	f.lab.Virsh(in.HostName, "suspend", in.Domain) // Its own work isn't to count.
	const rounds = 6
	for _, write := range []string{"read 0 512", "write -P 1 1T 2M"} {
		hosts, own := f.hostTime(), processTime(fmt.Sprint("/proc/", server.pid))
		for range rounds {
			f.lab.Virsh(in.HostName, "qemu-monitor-command", in.Domain, "--hmp",
				`qemu-io -d /machine/peripheral/virtio-disk2/virtio-backend "`+write+`"`)
			time.Sleep(10 * time.Second)
		}
		t.Logf("an interval with %q: %s on both hosts, and %s on the server", write, (f.hostTime()-hosts)/rounds,
			(processTime(fmt.Sprint("/proc/", server.pid))-own)/rounds)
	}
}

// hostTime returns the processor time of the processes of all hosts.
func (f *fleet) hostTime() (sum time.Duration) {
	processes, _ := filepath.Glob("/proc/[0-9]*") // The pattern is well-formed.
	for _, h := range f.lab.Hosts {
		namespace := strings.TrimSpace(f.lab.Exec(h.Name, "readlink", "/proc/self/ns/net"))
		for _, dir := range processes {
			if link, _ := os.Readlink(dir + "/ns/net"); link == namespace {
				sum += processTime(dir)
			}
		}
	}
	return sum
}

// processTime returns the processor time of a process and of its children that have ended, or 0 if it is gone.
func processTime(dir string) (sum time.Duration) {
	stat, err := os.ReadFile(dir + "/stat")
	if err != nil {
		return 0
	}
	for _, field := range strings.Fields(string(stat[strings.LastIndex(string(stat), ")")+1:]))[11:15] {
		ticks, _ := strconv.Atoi(field) // The kernel writes numbers.
		sum += time.Duration(ticks) * 10 * time.Millisecond
	}
	return sum
}
