//go:build lab

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestFiguresOfCeph measures a new guest against rbd and virsh, which make the same disks and domain. It then
// repeats that with 1,000 more images in the pool.
func TestFiguresOfCeph(t *testing.T) {
	tier.Of(t, tier.Manual)
	n, base := *figureRounds, newCounterFleet(t, 1, "")
	c := base.useCeph("hosts.np.hcl", "vms")
	f := &figures{kept: serve(base, "log {\n  level = \"debug\"\n  format = \"json\"\n}"), table: map[string]*row{}}
	count := 0
	declareOneMore := func() {
		count++
		f.write("instances.np.hcl", strings.Replace(subject, `state            = "stopped"`, fmt.Sprint("count = ", count), 1))
	}
	declareOneMore()
	f.apply()
	byHand := f.cephTwin(f.status().Instances[0])
	for i, name := range []string{"a new guest", "the same beside 1,000 disks"} {
		if i > 0 {
			const pad = `import rados, rbd, sys
with rados.Rados(conffile=sys.argv[1]) as c, c.open_ioctx("vms") as pool:
    for n in range(1000): rbd.RBD().create(pool, f"pad{n}", 1 << 20)`
			f.must(exec.Command("/usr/bin/python3", "-c", pad, c.Conf).Run())
		}
		for range n {
			f.forget()
			declareOneMore()
			f.measure(name, "apply")
			f.row(name).virsh = append(f.row(name).virsh, byHand())
		}
	}
	var plan, list time.Duration
	calls := cephCalls(base, func() { plan = timeOf(f.settled) })
	all := cephCalls(base, func() { list = timeOf(func() { c.Run("rbd", "ls", "-l", c.Pool) }) })
	f.print("| on Ceph | novaplan | rbd and virsh |\n|---|---|---|\n", func(r *row) string {
		return shown(median(r.wall)) + " | " + shown(median(r.virsh))
	})
	fmt.Printf("a plan: %s, %d calls to the OSD; rbd ls -l: %s, %d calls\n", shown(plan), calls, shown(list), all)
}

func timeOf(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}

// cephTwin returns a function that makes and starts a guest like in with the plain tools, and returns the time.
func (f *figures) cephTwin(in wire.Instance) func() time.Duration {
	var info struct {
		Parent struct{ Image, Snapshot string }
	}
	decode(f.t, f.ceph.Run("rbd", "info", "--format", "json", "vms/np-"+in.UUID+"-root-0.img"), &info)
	domain := f.lab.Virsh("kvm1", "dumpxml", "--inactive", in.UUID)
	domain = regexp.MustCompile(`(?s)<metadata>.*</metadata>`).ReplaceAllString(domain, "")
	pool := strings.TrimSpace(f.lab.Virsh("kvm1", "pool-list", "--name", "--type", "dir"))
	dir := f.t.TempDir()
	f.must(os.WriteFile(dir+"/drive", make([]byte, 512<<10), 0o600))
	return func() time.Duration {
		id := uuid.NewString()
		twin := strings.NewReplacer("<uuid>"+in.UUID, "<uuid>"+id, "/np-"+in.UUID, "/"+id, in.Domain, id).Replace(domain)
		f.must(os.WriteFile(dir+"/xml", []byte(twin), 0o600))
		defer f.virsh("kvm1", "destroy "+id+"; undefine "+id)
		return timeOf(func() {
			root := "vms/" + id + "-root-0.img"
			f.ceph.Run("rbd", "clone", "vms/"+info.Parent.Image+"@"+info.Parent.Snapshot, root)
			f.ceph.Run("rbd", "resize", "--size", "128M", root)
			f.virsh("kvm1", fmt.Sprintf("vol-create-as %[1]s %[2]s-config-0.img 512K; "+
				"vol-upload %[2]s-config-0.img %[3]s/drive %[1]s; define %[3]s/xml; start %[2]s", pool, id, dir))
		})
	}
}
