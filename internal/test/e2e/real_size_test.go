//go:build lab

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// sparseGuest is a guest to adopt, with a second disk that is mostly holes.
type sparseGuest struct {
	labtest.Guest
	format, size string
	dataMiB      int
	flat         bool // its root disk has no backing file
}

// keepWriting stores the same random blocks in memory and on the disk, and reads all of them back in each round.
const keepWriting = `mkdir -p /blocks; (i=0; while :; do i=$((i+1)); ` +
	`head -c 131072 /dev/urandom | tee /blocks/b$((i%16)) >/data/b$((i%16)); sync; echo 1 >/proc/sys/vm/drop_caches; ` +
	`[ "$(cat /blocks/b* | md5sum)" = "$(cat /data/b[0-9]* | md5sum)" ] || break; ` +
	`echo "round $i equal"; sleep 1; done; echo "round $i differs") >/dev/ttyS0 &`

// TestDrainAtRealSize is the main job with a move of over ten minutes. Its hosts have a QEMU that lets emulated guests
// run while their memory is copied.
func TestDrainAtRealSize(t *testing.T) {
	tier.Of(t, tier.All)
	const bandwidth = 2
	guests := []sparseGuest{
		{labtest.Guest{Name: "archive"}, "qcow2", "4T", 1280, true},
		{labtest.Guest{Name: "busy", Command: keepWriting}, "raw", "16G", 32, false},
		{labtest.Guest{Name: "thin1", Shared: true}, "qcow2", "16T", 8, false},
		{labtest.Guest{Name: "thin2", Shared: true}, "qcow2", "16T", 8, false},
	}
	f := adoptSparse(t, guests, bandwidth, "release=trixie")
	silences := f.watchSilences(guests)
	plan, took := f.drainSparse(guests)
	if line := f.hears(f.serial("instance.busy"), `round \d+ (equal|differs)`); strings.Contains(line, "differs") {
		t.Errorf("the busy guest's memory and disk: %s", line)
	}
	compare := func(what string, seconds int64) {
		estimate := time.Duration(seconds) * time.Second
		t.Logf("%s: estimated %s, took %s", what, estimate, took[what].Round(time.Second))
		if what != "instance.busy" && (estimate > 2*took[what] || took[what] > 2*estimate) {
			t.Errorf("the estimate for %s is off by more than a factor of two", what)
		}
	}
	compare("the drain", int64(plan.Summary.Seconds))
	for _, c := range plan.Changes {
		if c.Bytes > 0 {
			compare(c.Address, c.Bytes>>20/bandwidth)
		}
	}
	if took["instance.archive"] < 10*time.Minute {
		t.Error("no move took ten minutes")
	}
	for name, longest := range silences() {
		t.Logf("%s, which counts every second, was silent for at most %s", name, longest.Round(100*time.Millisecond))
		if longest > 15*time.Second {
			t.Errorf("the counter of %s stopped", name)
		}
	}
}

// TestDrainOfSparseGuests is the quick form. It would take hours if holes counted against the bandwidth.
func TestDrainOfSparseGuests(t *testing.T) {
	tier.Of(t, tier.All)
	drainSparseQuickly(t)
}

func TestSparseGuestsOnDebian13(t *testing.T) {
	tier.Of(t, tier.All)
	drainSparseQuickly(t, "release=trixie")
}

func drainSparseQuickly(t *testing.T, traits ...string) {
	t.Parallel()
	guests := []sparseGuest{
		{labtest.Guest{Name: "archive", Counter: true}, "qcow2", "256G", 4, true},
		{labtest.Guest{Name: "layered", Counter: true}, "raw", "8G", 4, false},
		{labtest.Guest{Name: "thin", Counter: true, Shared: true}, "qcow2", "16T", 1, false},
	}
	f := adoptSparse(t, guests, 8, traits...)
	f.patience = 4 * time.Minute
	plan, _ := f.drainSparse(guests)
	if mib := plan.Summary.Bytes >> 20; mib < 8 || mib > 8+3*128+32 {
		t.Errorf("the plan would copy %d MiB", mib)
	}
}

// adoptSparse boots guests on the first of two hosts, adopts them, and backs up the first.
func adoptSparse(t *testing.T, guests []sparseGuest, bandwidth int, traits ...string) *fleet {
	lab := labtest.Up(t, 2, labtest.Traits("kvm1", traits...), labtest.Traits("kvm2", traits...))
	f := &fleet{t: t, lab: lab, dir: t.TempDir(), config: t.TempDir(), patience: 30 * time.Minute}
	random := rand.NewChaCha8([32]byte{})
	for _, g := range guests {
		lab.Boot("kvm1", g.Guest)
		f.strangerTicks(g.Name)
		data := make([]byte, g.dataMiB<<20)
		_, _ = random.Read(data) // It never fails.
		f.must(os.WriteFile(filepath.Join(f.config, g.Name), data, 0o600))
		file := f.sparseDisk(g, 0)
		f.qemuImg("convert", "-f", "raw", "-O", g.format, filepath.Join(f.config, g.Name), file.Outside)
		f.qemuImg("resize", "-f", g.format, file.Outside, g.size)
		lab.Virsh("kvm1", "attach-disk", g.Name, file.Inside, "vdc", "--subdriver", g.format, "--persistent")
		if g.flat {
			lab.Virsh("kvm1", "blockpull", g.Name, "vda", "--wait")
		}
	}
	f.run("init", "-no-doctor", "-from", lab.Hosts[0].URI+","+lab.Hosts[1].URI).ok()
	f.apply()
	f.write("migration.np.hcl", fmt.Sprintf("migration { bandwidth = %d }\n", bandwidth))
	f.editBlock(guests[0].Name, `\}$`, "backup {\nfolder = \"backups\"\ninterval = \"24h\"\n}\n}")
	f.apply()
	f.run("backup", "-auto-approve", "instance."+guests[0].Name).ok()
	return f
}

// sparseDisk returns the paths of a guest's second disk on a host.
func (f *fleet) sparseDisk(g sparseGuest, host int) labtest.Dir {
	dir, name := f.lab.Hosts[host].Local, "/"+g.Name+"-data."+g.format
	if g.Shared {
		dir = f.lab.Shared
	}
	return labtest.Dir{Inside: dir.Inside + name, Outside: dir.Outside + name}
}

func (f *fleet) qemuImg(args ...string) {
	f.t.Helper()
	if out, err := exec.CommandContext(f.t.Context(), "qemu-img", args...).CombinedOutput(); err != nil {
		f.t.Fatalf("qemu-img %q: %v\n%s", args, err, out)
	}
}

// drainSparse drains the first host by editing one word, and checks the guests and their disks. It returns the plan,
// and how long each guest and "the drain" took.
func (f *fleet) drainSparse(guests []sparseGuest) (*wire.Plan, map[string]time.Duration) {
	var addresses []string
	for _, g := range guests {
		addresses = append(addresses, "instance."+g.Name)
	}
	counters := f.ticks(addresses...)
	f.editSpec(`(?s)(host "kvm1" \{.*?)"active"`, `$1"drain"`)
	f.t.Log(f.run("plan").ok().says("0 to interrupt").stdout)
	plan, began, took := f.plan(), map[string]time.Time{}, map[string]time.Duration{}
	apply := f.begin("apply", "-auto-approve", "-json")
	apply.until(func(e wire.Event) bool {
		if e.Operation == nil || e.Operation.Phase == "pending" {
			return false
		}
		for _, what := range []string{e.Operation.Instance, "the drain"} {
			began[what] = cmp.Or(began[what], e.At)
			took[what] = e.At.Sub(began[what])
		}
		return false
	})
	apply.wait().ok()
	same(f, "left on kvm1", strings.Fields(f.lab.Virsh("kvm1", "list", "--all", "--name")), nil)
	f.ranOn(counters)
	f.settled()
	for _, g := range guests {
		var stat syscall.Stat_t
		file := f.sparseDisk(g, 1).Outside
		f.must(syscall.Stat(file, &stat))
		if mib := stat.Blocks >> 11; mib > int64(g.dataMiB)+16 {
			f.t.Errorf("%s holds %d MiB and takes %d", file, g.dataMiB, mib)
		}
		f.qemuImg("compare", "-U", "-f", "raw", "-F", g.format, filepath.Join(f.config, g.Name), file)
	}
	return plan, took
}

// watchSilences measures the longest time in which each guest prints nothing, until its result is called.
func (f *fleet) watchSilences(guests []sparseGuest) func() map[string]time.Duration {
	ctx, stop := context.WithCancel(f.t.Context())
	result := make(chan map[string]time.Duration, 1)
	go func() {
		longest, heard, sizes := map[string]time.Duration{}, map[string]time.Time{}, map[string]int64{}
		for poll := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-poll {
			for _, g := range guests {
				for _, h := range f.lab.Hosts {
					log := f.lab.SerialLog(h.Name, g.Name)
					if info, err := os.Stat(log); err == nil && info.Size() != sizes[log] {
						sizes[log], heard[g.Name] = info.Size(), time.Now()
					}
				}
				longest[g.Name] = max(longest[g.Name], time.Since(heard[g.Name]))
			}
		}
		result <- longest
	}()
	return func() map[string]time.Duration { stop(); return <-result }
}
