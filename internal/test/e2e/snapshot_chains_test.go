//go:build lab

package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const chained = `
volume "data" {
  size = "128MiB"
  pool = pool.%[1]s
}

instance "db" {
  state            = "running"
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.%[1]s
  shutdown_timeout = "1s"
  attach { volume = volume.data }
  backup {
    folder     = %[2]q
    interval   = "1000h"
    full_every = 100
  }
}
`

const chainedUUID = "0c0c0c0c-0000-4000-8000-000000000001"

// chainedByHand defines and starts db in a folder, on an overlay of a template.
const chainedByHand = `cd "$0"; cp /srv/shared/template.qcow2 ../template.qcow2; rm /srv/shared/template.qcow2
qemu-img create -q -f qcow2 -F qcow2 -b "$(dirname "$0")/template.qcow2" db.qcow2 128M
virsh define /dev/stdin <<EOF
<domain type='qemu'><name>db</name><uuid>` + chainedUUID + `</uuid><memory unit='MiB'>128</memory><vcpu>1</vcpu>
<os><type arch='x86_64' machine='pc'>hvm</type></os><features><acpi/></features><devices>
<disk type='file'><driver type='qcow2'/><source file='$0/db.qcow2'/><target dev='vda' bus='virtio'/></disk>
</devices></domain>
EOF
virsh start db`

const (
	chainedDB    = "instance.db"
	firstBlock   = 64 << 20 // beyond what the guest writes by itself
	patternBytes = 64 << 10
)

// patterns has the byte that fills each of some blocks, for the root disk and the volume.
type patterns [2][8]byte

// chainTrial takes, restores and deletes the snapshots of a guest, and knows what each must hold.
type chainTrial struct {
	*fleet
	random    *rand.Rand
	sees      patterns
	holds     map[string]patterns
	isStopped bool
	writes    int
	taken     int
	volumeMiB int
}

// newChainTrial adopts its guest if pool is "adopted local".
func newChainTrial(t *testing.T, pool string, seed uint64, traits ...string) *chainTrial {
	instances := fmt.Sprintf(chained, strings.TrimPrefix(pool, "adopted "), t.TempDir())
	f := newCounterFleet(t, 2, instances)
	for _, host := range []string{"kvm1", "kvm2"} {
		if len(traits) > 0 {
			f.lab.SetTraits(host, traits...)
		}
	}
	if strings.HasPrefix(pool, "adopted ") {
		image, err := os.ReadFile(f.image)
		f.must(err)
		f.must(os.WriteFile(filepath.Join(f.lab.Shared.Outside, "template.qcow2"), image, 0o644))
		f.lab.Exec("kvm1", "sh", "-ec", chainedByHand, f.lab.Hosts[0].Local.Inside)
		instances = regexp.MustCompile(`image += image.linux\n.*`).
			ReplaceAllString(instances, `adopt { uuid = "`+chainedUUID+`" }`+"\n  on_poweroff = \"stop\"\n  on_crash = \"stop\"")
		f.write("instances.np.hcl", strings.Replace(instances, "attach {", "# attach {", 1))
		f.apply()
		f.write("instances.np.hcl", instances)
	}
	f.apply()
	c := &chainTrial{fleet: f, random: rand.New(rand.NewPCG(seed, 0)), holds: map[string]patterns{}, volumeMiB: 128}
	c.work()
	return c
}

// work writes a block of each disk as the guest does, if that runs.
func (c *chainTrial) work() {
	if c.isStopped {
		return
	}
	in := c.instance(chainedDB)
	for n, alias := range c.attributes(`<alias name='(virtio-disk\d+)'`) {
		c.writes++
		block, pattern := c.random.IntN(len(c.sees[n])), byte(c.writes%256) // Now and then it writes zeros.
		for _, order := range []string{fmt.Sprintf("write -P %d %d %d", pattern, firstBlock+block*patternBytes, patternBytes), "flush"} {
			c.lab.Virsh(in.HostName, "qemu-monitor-command", in.Domain, "--hmp",
				fmt.Sprintf("qemu-io -d /machine/peripheral/%s/virtio-backend %q", alias, order))
		}
		c.sees[n][block] = pattern
	}
}

// attributes returns what a pattern captures first in the definition of each qcow2 disk.
func (c *chainTrial) attributes(pattern string) (all []string) {
	in := c.instance(chainedDB)
	for disk := range strings.SplitSeq(c.lab.Virsh(in.HostName, "dumpxml", in.Domain), "<disk ") {
		disk, _, _ = strings.Cut(disk, "</disk>")
		if match := regexp.MustCompile(pattern).FindStringSubmatch(disk); match != nil && strings.Contains(disk, "qcow2") {
			all = append(all, match[1])
		}
	}
	if len(all) != 2 {
		c.t.Fatalf("its disks have %q", all)
	}
	return all
}

// read returns what the guest's files hold.
func (c *chainTrial) read() (found patterns) {
	host := c.instance(chainedDB).HostName
	for n, file := range c.attributes(`<source file='([^']+)'`) {
		command := []string{"qemu-io", "-r", "-U", "-f", "qcow2", file}
		for block := range found[n] {
			command = append(command, "-c", fmt.Sprintf("read -v %d 1", firstBlock+(block+1)*patternBytes-1))
		}
		dumps := regexp.MustCompile(`(?m)^[0-9a-f]{8}: +([0-9a-f]{2})`).FindAllStringSubmatch(c.lab.Exec(host, command...), -1)
		if len(dumps) != len(found[n]) {
			c.t.Fatalf("%s can't be read", file)
		}
		for block, dump := range dumps {
			value, _ := strconv.ParseUint(dump[1], 16, 8)
			found[n][block] = byte(value)
		}
	}
	return found
}

// checkDownload compares a snapshot or a backup with what it must hold.
func (c *chainTrial) checkDownload(source []string, want patterns) {
	for n, name := range []string{"root", "volume.data"} {
		file := c.download("disk.raw", append(slices.Clone(source), "-disk", name)...)
		data, err := os.ReadFile(file)
		c.must(err)
		c.must(os.Remove(file))
		for block, pattern := range want[n] {
			if at := firstBlock + block*patternBytes; strings.Count(string(data[at:at+patternBytes]), string([]byte{pattern})) != patternBytes {
				c.t.Fatalf("block %d of %s in %s has %d, want %d", block, name, source, data[at], pattern)
			}
		}
	}
}

// step does a deed, and compares the guest's disks.
func (c *chainTrial) step(deed func(*chainTrial)) {
	c.t.Helper()
	deed(c)
	if got := c.read(); got != c.sees {
		c.t.Fatalf("the guest has %v, want %v", got, c.sees)
	}
	c.work()
}

// runOrKill runs a command. If kills, it ends that at a random moment, and has an apply finish what is left.
func (c *chainTrial) runOrKill(kills bool, args ...string) {
	if !kills {
		c.run(args...).ok()
		return
	}
	p := c.begin(args...)
	time.Sleep(time.Duration(c.random.Int64N(int64(1500 * time.Millisecond))))
	p.signal(syscall.SIGKILL)
	for _, more := p.line(); more; {
		_, more = p.line()
	}
	p.wait()
	said := c.run("apply", "-auto-approve") // It reports an operation that had to be undone.
	for _, h := range c.lab.Hosts {
		// libvirtd can hang if its client is killed. This is what the manual advises then.
		if strings.Contains(said.stdout+said.stderr, h.Name+" doesn't answer") {
			c.t.Logf("libvirtd on %s hangs, and is restarted", h.Name)
			c.lab.CrashLibvirtd(h.Name)
			c.lab.StartLibvirtd(h.Name)
			c.run("apply", "-auto-approve")
		}
	}
	c.apply()
}

func (c *chainTrial) exists(name string) bool {
	return strings.Contains(c.run("snapshot", "list", "-json").ok().stdout, `"snapshot.`+name+`"`)
}

func (c *chainTrial) take(kills bool) string {
	c.taken++
	name := fmt.Sprint("s", c.taken)
	if c.runOrKill(kills, "snapshot", "-auto-approve", "-name", name, chainedDB); !kills || c.exists(name) {
		c.holds[name] = c.sees
	}
	return name
}

func (c *chainTrial) goBack(name string, kills bool) {
	c.runOrKill(kills, "restore", chainedDB, "-snapshot", name, "-auto-approve")
	if !kills || c.read() != c.sees {
		c.sees = c.holds[name]
	}
}

func (c *chainTrial) goBackInstantly(name string) {
	if r := c.run("restore", chainedDB, "-snapshot", name, "-auto-approve").ok(); !strings.Contains(r.stdout, "nothing is copied") {
		c.t.Errorf("going back says:\n%s", r.stdout)
	}
	c.sees = c.holds[name]
}

func (c *chainTrial) drop(name string, kills bool) {
	c.run("snapshot", "delete", name).ok()
	delete(c.holds, name)
	if kills {
		c.runOrKill(true, emptyTrash...)
	}
	c.run(emptyTrash...) // It fails while a base has several overlays.
}

var emptyTrash = []string{"trash", "delete", "-all", "-confirm", "e2e"}

func (c *chainTrial) switchPower() {
	states := []string{`"running"`, `"stopped"`}
	if c.isStopped {
		slices.Reverse(states)
	}
	c.edit("instances.np.hcl", states[0], states[1])
	c.apply()
	c.isStopped = !c.isStopped
}

// backUp makes a backup, compares it, and returns what novaplan has said.
func (c *chainTrial) backUp() string {
	r := c.run("backup", chainedDB, "-auto-approve").ok()
	c.checkDownload([]string{chainedDB, "-backup", "latest"}, c.sees)
	return r.stdout + r.stderr
}

func (c *chainTrial) backUpChanges() {
	if said := c.backUp(); strings.Contains(said, "full copy:") || strings.Contains(said, "read all of") {
		c.t.Errorf("the backup didn't know the changes:\n%s", said)
	}
}

func (c *chainTrial) grow() {
	c.edit("instances.np.hcl", fmt.Sprintf(`size = "%dMiB"`, c.volumeMiB), fmt.Sprintf(`size = "%dMiB"`, c.volumeMiB+1))
	c.volumeMiB++
	c.apply()
}

func (c *chainTrial) crashHost() {
	host := c.instance(chainedDB).HostName
	c.lab.KillHost(host)
	c.lab.StartLibvirtd(host)
	c.apply()
}

// end compares and deletes all snapshots, and requires that only the guest's own files are left.
func (c *chainTrial) end() {
	for _, name := range slices.Sorted(maps.Keys(c.holds)) {
		c.checkDownload([]string{"snapshot." + name}, c.holds[name])
		c.step(func(c *chainTrial) { c.drop(name, false) })
	}
	c.run(emptyTrash...).ok()
	c.apply()
	c.settled()
	own := c.attributes(`<source file='[^']*/([^'/]+)'`)
	for _, file := range c.files() {
		isOwn := slices.ContainsFunc(own, func(name string) bool { return strings.Contains(file, strings.TrimSuffix(name, "qcow2")) })
		if !isOwn && !strings.Contains(file, "np-image-") && !strings.Contains(file, "-config-") {
			c.t.Errorf("%s is left", file)
		}
	}
}

// TestSnapshotChains takes each way to lay and to merge an overlay once.
func TestSnapshotChains(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	newChainTrial(t, "local", 1).takeEachWay()
}

func TestSnapshotChainsOfAnAdoptedGuest(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	c := newChainTrial(t, "adopted local", 1)
	found := c.attributes(`<source file='([^']+)'`)[0]
	c.step(func(c *chainTrial) { c.goBackInstantly(c.take(false)) })
	c.step(func(c *chainTrial) { c.drop("s1", false) })
	if now := c.attributes(`<source file='([^']+)'`)[0]; now != found {
		t.Errorf("without snapshots it has %s, and not %s", now, found)
	}
	c.taken = 0
	c.takeEachWay()
	clone := c.run("restore", "instance.clone", "-snapshot", c.take(false), "-pool", "local", "-auto-approve").ok()
	if said := clone.stdout + clone.stderr; strings.Contains(said, "unknown") {
		t.Errorf("a clone doesn't get the guest's hardware:\n%s", said)
	}
}

func (c *chainTrial) takeEachWay() {
	c.backUp()
	take := func(c *chainTrial) { c.take(false) }
	drop := func(name string) func(*chainTrial) { return func(c *chainTrial) { c.drop(name, false) } }
	for _, deed := range []func(*chainTrial){
		take, take, drop("s1"), (*chainTrial).backUpChanges, // below a running guest
		(*chainTrial).switchPower, take, drop("s2"), drop("s3"), (*chainTrial).switchPower, // and below a stopped one
		take, drop("s4"), (*chainTrial).backUpChanges,
		take, take, func(c *chainTrial) { c.goBack("s5", false) },
		func(c *chainTrial) { c.run("migrate", chainedDB, "-auto-approve").ok() },
		func(c *chainTrial) { c.goBackInstantly("s6") },
	} {
		c.step(deed)
	}
	c.end()
}

// TestRandomSnapshotChains takes random steps, with kills of novaplan and of hosts.
func TestRandomSnapshotChains(t *testing.T) {
	tier.Of(t, tier.All)
	for seed, kind := range []struct {
		name, pool string
		traits     []string
	}{
		{"local", "local", nil}, {"shared", "shared", nil}, {"debian13", "local", []string{"release=trixie"}},
		{"adopted", "adopted local", nil},
	} {
		t.Run(kind.name, func(t *testing.T) {
			c := newChainTrial(t, kind.pool, uint64(seed), kind.traits...)
			for n := range 100 {
				c.step(func(c *chainTrial) { c.doAny(n) })
			}
			c.end()
		})
	}
}

func (c *chainTrial) doAny(n int) {
	names, kills := slices.Sorted(maps.Keys(c.holds)), c.random.IntN(4) == 0
	deed, at := c.random.IntN(20), c.random.IntN(max(1, len(names)))
	c.t.Logf("step %d: deed %d, kills %t, snapshots %v", n, deed, kills, names)
	switch {
	case len(names) == 0 || deed < 5:
		c.take(kills)
	case deed < 7:
		c.goBack(names[at], kills)
	case deed < 12:
		c.drop(names[at], kills)
	case deed < 13:
		c.checkDownload([]string{"snapshot." + names[at]}, c.holds[names[at]])
	case deed < 14:
		c.runOrKill(kills, "migrate", chainedDB, "-auto-approve", fmt.Sprint("-cold=", c.isStopped || n%2 == 0))
	case deed < 16:
		c.backUp()
	case deed < 17:
		c.grow()
	case deed < 18:
		c.crashHost()
	default:
		c.switchPower()
	}
}
