//go:build lab

package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// sharedBlock matches the block of pool.shared in the tests' specs.
var sharedBlock = regexp.MustCompile(`(?ms)^pool "shared" \{.*?^}\n`)

// useCeph makes pool.shared in a file of the spec a pool of the lab's Ceph.
func (f *fleet) useCeph(file, pool string) *labtest.Ceph {
	f.t.Helper()
	text, err := os.ReadFile(filepath.Join(f.dir, file))
	f.must(err)
	f.ceph = f.lab.Ceph(pool)
	f.edit(file, string(sharedBlock.Find(text)), f.ceph.Block("shared"))
	return f.ceph
}

// cephImages lists the images of the fleet's Ceph pool, if it has one.
func (f *fleet) cephImages() []string {
	f.t.Helper()
	if f.ceph == nil {
		return nil
	}
	return strings.Fields(f.ceph.Run("rbd", "ls", f.ceph.Pool))
}

// freshPool returns a name that no Ceph pool has had.
func freshPool() string { return "p" + strings.ToLower(rand.Text()[:8]) }

func dropPool(c *labtest.Ceph) {
	c.Run("ceph", "osd", "pool", "rm", c.Pool, c.Pool, "--yes-i-really-really-mean-it")
}

// exampleHosts makes an example use a lab that exists.
const exampleHosts = `
start_lab() { lab_name=%q guest=%q; }
end_lab() { :; }
ceph_pool() { printf %%s '%s'; }
`

// needLinux are the examples whose guests must release a disk, take hot-plugged hardware, or say that they are ready.
var needLinux = []string{"volume", "resize-running", "update"}

// TestExamplesOnCeph runs each script of examples/operations with its guests in Ceph. A script fails if a command
// does, or if anything is left to plan.
func TestExamplesOnCeph(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	scripts, err := filepath.Glob("../../../examples/operations/[a-z]*")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("there are no examples: %v", err)
	}
	// A script needs a lab to itself and mostly waits, so two labs share them.
	t.Run("first", func(t *testing.T) { runOnCeph(t, scripts[:len(scripts)/2]) })
	t.Run("second", func(t *testing.T) { runOnCeph(t, scripts[len(scripts)/2:]) })
}

func runOnCeph(t *testing.T, scripts []string) {
	t.Parallel()
	lab := labtest.Up(t, 3)
	whole := &fleet{t: t, lab: lab}
	counter := lab.CounterImage()
	for _, script := range scripts {
		name := filepath.Base(script)
		if name == "lib" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			f := whole.in(t)
			f.dir, f.ceph = t.TempDir(), f.lab.Ceph("vms")
			defer f.ceph.Run("rados", "purge", f.ceph.Pool, "--yes-i-really-really-mean-it")
			if block := f.ceph.Block("shared"); slices.Contains(needLinux, name) {
				f.write("hosts", fmt.Sprintf(exampleHosts, lab.Name, f.lab.GuestImage(), block))
			} else {
				f.write("hosts", fmt.Sprintf(exampleHosts, lab.Name, counter, block)+"wait_for_guests() { :; }")
			}
			out, err := runExample(t, []string{"NOVAPLAN_EXAMPLE_HOSTS=" + filepath.Join(f.dir, "hosts")}, name, "-ceph")
			if err != nil || len(f.cephImages()) == 0 {
				t.Errorf("%v, and Ceph holds %q:\n%s", err, f.cephImages(), out)
				f.lab.Heal()
			}
			for _, h := range lab.Hosts {
				f.retry(100*time.Millisecond, connectHost(f, h).wipe)
			}
		})
	}
}

// TestPlanOpensNoDiskInCeph asks Ceph itself what a plan has cost it. Each host opens one image as a sign of life.
func TestPlanOpensNoDiskInCeph(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	m := newMetered(t)
	c := m.useCeph("fleet.np.hcl", "vms")
	m.want(8)
	m.apply()
	one := cephCalls(m.fleet, func() { c.Run("rbd", "ls", "-l", c.Pool) }) / len(m.cephImages())
	if calls := cephCalls(m.fleet, m.settled); one == 0 || calls > 4*one {
		t.Errorf("a plan made %d calls to Ceph's OSD, and opening an image takes %d", calls, one)
	}
}

// cephCalls returns how many calls Ceph's OSD gets while do runs.
func cephCalls(f *fleet, do func()) int {
	count := func() int {
		var counters struct{ OSD struct{ Op int } }
		decode(f.t, f.ceph.Run("ceph", "tell", "osd.0", "perf", "dump", "osd", "op"), &counters)
		return counters.OSD.Op
	}
	before := count()
	do()
	return count() - before
}
