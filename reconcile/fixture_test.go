package reconcile_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// lab is a simulated fleet, its record, and a controller that can be killed.
type lab struct {
	t     testing.TB
	world *sim.World
	rec   *cluster.Memory
	spec  spec.Spec
	opts  reconcile.Options
	drv   hypervisor.Driver // overrides world as the driver if not nil
	// record, if not nil, stands between the controller and rec.
	record reconcile.Record

	asks []plan.Ask // included in the next approval
	// restoreAll is included in every approval.
	restoreAll *plan.RestoreAll

	faults []string // log of injected faults, with times
	// lateCreates tolerates empty files that late calls create under names no longer in use.
	lateCreates bool

	c    *reconcile.Controller
	stop context.CancelFunc
	ran  chan error
	kept map[string]bool // disks of resizes that could be reverted: a guest may go back to them
}

// debianFile begins the names of the cached copies of the lab's image.
var debianFile = "np-image-" + strings.Repeat("0", 64)

// labCounts has the number of labs so far, by the name of their test.
var labCounts sync.Map

// nextClusterID returns the ID for a test's next lab. It decides the UUIDs, and with them orders and schedules, so only
// the tier All leaves it to chance.
func nextClusterID(t testing.TB) string {
	if os.Getenv(tier.Env) == tier.All.String() {
		id := uuid.NewString()
		t.Log("cluster", id)
		return id
	}
	count, _ := labCounts.LoadOrStore(t.Name(), new(atomic.Int64))
	return uuid.NewSHA1(uuid.Nil, fmt.Append(nil, t.Name(), count.(*atomic.Int64).Add(1))).String()
}

// newLab makes hosts kvm1..kvmN with one pool.
func newLab(t testing.TB, hosts int, shared bool) *lab {
	t.Helper()
	l := &lab{t: t, world: sim.New(sim.Options{}), rec: cluster.NewMemoryFrom(state.State{}, time.Now)}
	l.mustCommit(state.Command{Bootstrap: &state.Bootstrap{
		ClusterID: nextClusterID(t), Fleet: "default", Mode: state.Sim, Level: state.Level,
	}})
	l.spec = spec.Spec{
		Fleet: "default", Stack: "default",
		Pools:   []spec.Pool{{Address: "pool.vms", Name: "vms", Type: spec.PoolDir, Path: "/srv/vms", Shared: shared}},
		Flavors: []spec.Flavor{{Address: "flavor.small", Name: "small", VCPUs: 1, RAM: 1024, Disk: 10240}},
		Images: []spec.Image{
			{Address: "image.debian", Name: "debian", Location: "/debian.qcow2", Format: "qcow2",
				Checksum: "sha256:" + strings.Repeat("0", 64)},
		},
		Networks: []spec.Network{{Address: "network.lan", Name: "lan", Bridge: "br0", CIDR: "10.0.0.0/16"}},
	}
	for i := range hosts {
		name := fmt.Sprintf("kvm%d", i+1)
		l.spec.Hosts = append(l.spec.Hosts, spec.Host{
			Address: spec.NewAddress("host", name), Name: name, URI: "sim://" + name, Mode: spec.ModeActive,
			Capacity: &spec.Capacity{VCPUs: 16, RAM: 65536, Disk: 1 << 20},
		})
	}
	l.opts.Images = reconcile.Images{
		Images: &disk.Images{Source: disk.Simulated{}, Cache: disk.NewCache(disk.CacheOptions{})},
	}
	l.useKey(seal.NewKey())
	l.opts.HostSecret = func() ([]byte, error) { return []byte("the same for each controller"), nil }
	// Few tests make backups, so the folder is made when the first one needs it.
	l.opts.Backups = backup.Folders{Root: filepath.Join(os.TempDir(), "novaplan-test-"+rand.Text()), Simulated: true}
	t.Cleanup(func() { _ = os.RemoveAll(l.opts.Backups.Root) })
	if os.Getenv("NOVAPLAN_TEST_LOG") != "" {
		l.opts.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	return l
}

// wantInstances sets the instances vm[0..n).
func (l *lab) wantInstances(n int) {
	l.spec.Instances = nil
	for i := range n {
		l.spec.Instances = append(l.spec.Instances, spec.Instance{
			Address: spec.NewAddress("instance", "vm").Index(i), Name: fmt.Sprintf("vm-%d", i),
			Flavor: "flavor.small", Image: "image.debian", Pool: "pool.vms", State: spec.Running,
			NICs:            []spec.NIC{{Network: "network.lan"}},
			Metadata:        map[string]string{"n": fmt.Sprint(i)}, // unique, so that no instance looks renamed
			ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention,
		})
	}
}

func (l *lab) setMode(host int, mode spec.Mode) { l.spec.Hosts[host-1].Mode = mode }

// startController starts a controller with its loop.
func (l *lab) startController() {
	l.t.Helper()
	ctx, cancel := context.WithCancel(l.t.Context())
	var drv hypervisor.Driver = l.world
	if l.drv != nil {
		drv = l.drv
	}
	var rec reconcile.Record = l.rec
	if l.record != nil {
		rec = l.record
	}
	l.c = reconcile.New(rec, drv, l.opts)
	l.stop, l.ran = cancel, make(chan error, 1)
	c, ran := l.c, l.ran
	go func() { ran <- c.Run(ctx) }()
}

// kill ends the controller as a crash would, and its leadership with it.
func (l *lab) kill() {
	l.t.Helper()
	l.stop()
	<-l.ran
	_ = l.c.Close()
	l.rec.Depose()
}

// plan computes what would be done to reach the lab's spec.
func (l *lab) plan() *plan.Plan {
	l.t.Helper()
	wanted := l.copySpec()
	plan, _, err := l.c.Plan(l.t.Context(), &wanted, plan.Options{})
	if err != nil {
		l.t.Fatal(err)
	}
	return plan
}

// copySpec copies the spec, because a spec passed to the controller must not change.
func (l *lab) copySpec() spec.Spec {
	s := l.spec
	s.Hosts = append([]spec.Host(nil), l.spec.Hosts...)
	s.Images = append([]spec.Image(nil), l.spec.Images...)
	s.Instances = append([]spec.Instance(nil), l.spec.Instances...)
	s.Volumes = append([]spec.Volume(nil), l.spec.Volumes...)
	s.SecurityGroups = append([]spec.SecurityGroup(nil), l.spec.SecurityGroups...)
	return s
}

// approve approves the plan for the lab's spec and returns its operation IDs. An earlier controller's operations may
// make the plan stale, in which case it plans again.
func (l *lab) approve() []string {
	l.t.Helper()
	for range 20 {
		wanted := l.copySpec()
		opts := plan.Options{Asks: l.asks, RestoreAll: l.restoreAll}
		plan, _, err := l.c.Plan(l.t.Context(), &wanted, opts)
		if err != nil {
			l.t.Fatal(err)
		}
		approved, err := l.c.Approve(l.t.Context(), planner.Approval{
			Spec: &wanted, Options: opts, Base: plan.Base, Digest: plan.Digest, By: "test",
			Request: fmt.Sprintf("req-%d", l.rec.State().Index),
		})
		if err != nil {
			l.t.Fatal(err)
		}
		if !approved.Stale {
			l.asks = nil
			return approved.Operations
		}
	}
	l.t.Fatalf("every plan is stale\n%s", l.dump())
	return nil
}

// applyOnFirst applies with the first instance on kvm1, which may leave it afterwards.
func (l *lab) applyOnFirst() {
	l.t.Helper()
	l.spec.Instances[0].Host = "host.kvm1"
	l.apply()
	l.spec.Instances[0].Host = ""
	l.apply()
}

// apply approves the plan and waits for its operations.
func (l *lab) apply() {
	l.t.Helper()
	ids := l.approve()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Hour)
	defer cancel()
	if err := l.c.AwaitOperations(ctx, ids); err != nil {
		l.t.Fatalf("settle: %v\n%s", err, l.dump())
	}
	l.rememberKept()
}

// passDays advances virtual time by n days of 25 hours, and runs housekeeping after each.
func (l *lab) passDays(n int) {
	l.t.Helper()
	for range n {
		time.Sleep(25 * time.Hour)
		if err := l.c.Housekeeping(l.t.Context()); err != nil {
			l.t.Fatal(err)
		}
	}
}

// checkConverged fails unless every operation ended well and nothing is left to do.
func (l *lab) checkConverged() {
	l.t.Helper()
	for id, op := range l.rec.State().Operations.All() {
		if op.Phase != state.Done {
			l.t.Errorf("operation %s %s %s is %s: %s", id, op.Action, op.Instance, op.Phase, op.Error)
		}
	}
	l.checkPlanEmpty()
}

// checkPlanEmpty fails unless nothing is left to do.
func (l *lab) checkPlanEmpty() {
	l.t.Helper()
	if p := l.plan(); !p.Empty() || len(p.Errors) > 0 {
		l.t.Errorf("the next plan is not empty: %+v %+v", p.Changes, p.Errors)
	}
	l.checkInvariants()
}

// checkInvariants checks the invariants against the true state of the simulated hosts.
func (l *lab) checkInvariants() {
	l.t.Helper()
	truth := l.world.Truth()
	st := l.rec.State()
	for _, v := range truth.Violations {
		if v.Kind != sim.OldDisk || !l.kept[v.Path] {
			l.t.Errorf("violation: %+v", v)
		}
	}
	used := map[string]bool{}
	for _, inst := range st.Instances.All() {
		for _, d := range inst.Disks {
			used[l.poolPrefix(inst.PoolOf(d).Shared, inst.Host)+d.Path] = true
		}
		if source := inst.KeptSource(); source != nil {
			for _, d := range source.Disks {
				used[l.poolPrefix(false, source.Host)+d.Path] = true
			}
		}
		if inst.Kept != nil {
			for _, d := range inst.Kept.Disks {
				used[l.poolPrefix(inst.Pool.Shared, inst.Host)+d.Path] = true
			}
		}
	}
	for _, tr := range st.Trash.All() {
		for _, d := range tr.Disks {
			used[l.poolPrefix(tr.PoolOf(d).Shared, tr.Host)+d.Path] = true
		}
	}
	for _, r := range st.Replicas.All() {
		for _, f := range r.Copy.Files() {
			used[l.poolPrefix(false, f.Host)+f.Path] = true
		}
		for _, f := range r.Spent { // A former base has to wait for a layer on it that is in the trash.
			used[l.poolPrefix(false, f.Host)+f.Path] = used[l.poolPrefix(false, f.Host)+f.Path] ||
				slices.ContainsFunc(l.trashedFiles(), func(file string) bool {
					return disk.RoleOf(path.Base(file)) == disk.RoleTop && st.HasInTrash(f.Host, f.Pool, file)
				})
		}
	}
	for _, s := range st.Shelved.All() {
		for _, set := range s.Sets() {
			for _, d := range set.Disks() {
				used[l.poolPrefix(s.Pool.Shared, set.Host)+d.Path] = true
			}
		}
	}
	for _, s := range st.Snapshots.All() {
		for _, p := range s.AllParts() {
			used[l.poolPrefix(p.Pool.Shared, s.Host)+p.Disk.Path] = true
		}
	}
	for _, file := range l.backupFilesInPools() {
		used[file] = true
	}
	for _, v := range st.Volumes.All() {
		used[l.poolPrefix(v.Pool.Shared, v.Host)+v.Path] = true
	}
	for _, d := range truth.Domains {
		for _, file := range d.Disks { // disks of unmanaged domains
			used[file] = used[file] || d.Stamp == nil
			used[d.Host+":"+file] = used[d.Host+":"+file] || d.Stamp == nil
		}
	}
	for _, file := range slices.Collect(maps.Keys(used)) {
		if volume, name, ok := state.CutSnapshot(file); ok { // Its label is named like that of a copy.
			used[path.Dir(volume)+"/"+name+".qcow2"] = true
		}
	}
	for _, d := range truth.Disks {
		if isFirmware(d) || isMarker(d) { // see checkFirmwareKept
			continue
		}
		at := d.Host
		if at != "" {
			at += ":"
		}
		if image, ok := disk.ImageOfLabel(d.Path); ok && (used[at+image+".qcow2"] || used[at+image+".img"]) {
			continue
		}
		if strings.Contains(d.Path, "/np-image-") || strings.Contains(d.Path, "image") || used[at+d.Path] {
			continue
		}
		if l.lateCreates && d.Allocated <= sim.EmptyDisk {
			continue
		}
		l.t.Errorf("orphan disk %s%s", at, d.Path)
	}
	for _, d := range truth.Domains {
		if d.Stamp == nil || d.Stamp.Cluster != st.ClusterID || d.Power == hypervisor.PowerOff && l.fenced(d.Host) {
			continue // a dead host keeps its definitions until it is back
		}
		inst, ok := st.Instances.Get(d.Stamp.Address)
		if !ok || inst.UUID != d.UUID || l.hostName(inst.Host) != d.Host {
			l.t.Errorf("orphan domain %s on %s (%s)", d.Name, d.Host, d.Power)
		}
	}
}

// stampedDomains returns the domains that novaplan manages.
func stampedDomains(truth sim.Truth) []sim.DomainTruth {
	return slices.DeleteFunc(truth.Domains, func(d sim.DomainTruth) bool { return d.Stamp == nil })
}

func (l *lab) poolPrefix(shared bool, host spec.Address) string {
	if shared {
		return ""
	}
	return l.hostName(host) + ":"
}

func (l *lab) hostName(a spec.Address) string {
	for _, h := range l.spec.Hosts {
		if h.Address == a {
			return h.Name
		}
	}
	return a.Short()
}

// runningByHost counts running guests by host name.
func (l *lab) runningByHost() map[string]int {
	counts := map[string]int{}
	for _, d := range l.world.Truth().Domains {
		if d.Power == hypervisor.PowerRunning {
			counts[d.Host]++
		}
	}
	return counts
}

func (l *lab) runningTotal() int {
	n := 0
	for _, k := range l.runningByHost() {
		n += k
	}
	return n
}

func (l *lab) dump() string {
	var b strings.Builder
	for id, op := range l.rec.State().Operations.All() {
		fmt.Fprintf(&b, "%s %s %s %s->%s %s epoch %d steps %v error %q\n",
			id, op.Action, op.Instance, op.From, op.To, op.Phase, op.Epoch, op.Steps, op.Error)
	}
	for a, in := range l.rec.State().Instances.All() {
		fmt.Fprintf(&b, "%s on %s %s gen %d %s\n", a, in.Host, in.Phase, in.Generation, in.Why)
	}
	return b.String()
}
