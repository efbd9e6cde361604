package simulation

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// These are the paths of the pools, which tell their types.
const (
	localFolder  = "/srv/local"
	fastFolder   = "/srv/fast"
	sharedFolder = "/srv/share"
	localGroup   = "/dev/vg0"
	sharedGroup  = "/dev/san"
	cephPool     = "rbd:vms"
)

// layout has the paths of the pools between which disks move.
type layout struct{ local, fast, share string }

var folders = layout{localFolder, fastFolder, sharedFolder}

// layouts are chosen by the seed.
var layouts = [11]layout{
	folders,
	folders,
	{localFolder, fastFolder, cephPool},
	{localFolder, fastFolder, cephPool},
	{localGroup, fastFolder, sharedFolder},
	{localFolder, localGroup, cephPool},
	{localFolder, fastFolder, sharedGroup},
	folders,
	folders,
	{localGroup, sharedGroup, cephPool},
	{localFolder, cephPool, sharedGroup},
}

func (l layout) has(pool string) bool { return l.local == pool || l.fast == pool || l.share == pool }

func (l layout) addressOf(pool string) spec.Address {
	return pools[slices.Index([]string{l.local, l.fast, l.share}, pool)]
}

func poolBlock(name, at string) spec.Pool {
	p := spec.Pool{
		Address: spec.NewAddress("pool", name), Name: name, Type: spec.PoolTypeAt(at), Path: at,
		Shared: at == sharedFolder || at == sharedGroup || at == cephPool,
	}
	if key := []byte("a2V5"); at == cephPool {
		p.Ceph = &spec.Ceph{Monitors: []string{"mon.invalid"}, User: "novaplan", Key: spec.Secret{HMAC: key, Sealed: key}}
	}
	return p
}

// backupPool is the pool at sharedFolder, because backups need files.
func (l layout) backupPool() spec.Address {
	if l.share == sharedFolder {
		return "pool.share"
	}
	return "pool.nfs"
}

func isFile(at string) bool { return hypervisor.TypeOf(at).Traits().Files }

// injectPoolFault sometimes makes Ceph hang, for all hosts or for one, or breaks a call that only raw pools need.
func (s *simulation) injectPoolFault() {
	name, lasts := hostName(s.random.IntN(hostCount)), s.randomDuration(10*time.Second, 3*time.Minute)
	switch n := s.random.IntN(150); {
	case s.workload.layout == folders:
	case n >= 135:
		s.inject(sim.Fault{
			Kind: pick(s, []sim.FaultKind{sim.Fail, sim.Drop, sim.Lose, sim.Late}), Host: name, After: lasts, Times: 1,
			Method: pick(s, []string{"CopyVolume", "CopyVolume", "CreateVolume", "EnsurePool", "StartMark", "Blocklist"}),
		})
	case !s.workload.layout.has(cephPool):
	case n < 2:
		s.count("Ceph hangs")
		s.log("Ceph hangs for %s", lasts)
		s.world.SetCephHung(cephPool, true)
		s.schedule(lasts, func() { s.world.SetCephHung(cephPool, false) })
	case n < 4:
		s.cutFromCeph(name, lasts)
	}
}

func (s *simulation) cutFromCeph(host string, d time.Duration) {
	s.log("%s is cut off from Ceph for %s", host, d)
	s.world.SetCephCut(host, true)
	s.schedule(d, func() { s.world.SetCephCut(host, false) })
}

// liveTruth is the truth without the guests that Ceph's blocklist has made harmless.
func (s *simulation) liveTruth() sim.Truth {
	truth := s.world.Truth()
	truth.Domains = slices.DeleteFunc(truth.Domains, func(d sim.DomainTruth) bool { return d.ShutOut })
	return truth
}

// endShutOutGuests does what the messages ask when a blocklisted host is back: the operator resolves its guests in
// Ceph, and ends those by hand that are no instances any more.
func (s *simulation) endShutOutGuests() {
	recorded := map[string]bool{}
	s.resolveWhere(func(in *state.Instance) bool {
		recorded[in.UUID] = true
		return slices.ContainsFunc(s.world.Truth().Domains, func(d sim.DomainTruth) bool {
			return d.UUID == in.UUID && d.Power != hypervisor.PowerOff &&
				len(s.newestRecord().Blocklisted(hostAddress(d.Host))) > 0
		})
	})
	for _, d := range s.world.Truth().Domains {
		if recorded[d.UUID] {
			continue
		}
		if len(s.newestRecord().Blocklisted(hostAddress(d.Host))) > 0 && d.Power.Active() &&
			slices.ContainsFunc(d.Sees, func(v sim.DiskView) bool { return path.Dir(v.Path) == cephPool }) {
			err := s.world.OpenDirect(d.Host).DestroyDomain(context.Background(), d.UUID)
			s.log("the operator destroys %s on %s: %v", d.Name, d.Host, err)
		}
		if len(s.newestRecord().Blocklisted(hostAddress(d.Host))) > 0 && d.Power == hypervisor.PowerSaved {
			s.log("the operator drops the memory of %s: %v", d.Name, s.world.RemoveManagedSave(d.Host, d.UUID))
		}
	}
}

// vouchForManager states that a host is off if a volume group waits for that, as mode = "fenced" doesn't.
func (s *simulation) vouchForManager(host string) {
	if len(s.newestRecord().PoolsAwaiting(hostAddress(host))) == 0 {
		return
	}
	if m, c := s.pickController(); c != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		r := planner.FenceRequest{Host: hostAddress(host), By: byOperator, ByHand: true}
		s.log("%s was asked to fence %+v: %v", m.id, r, c.Fence(ctx, r))
	}
}

// putBackManager returns the spare host to the spec if a volume group waits for it, as the plan advises.
func (s *simulation) putBackManager() {
	w, spare := s.workload.storage, hostName(hostCount)
	if w != nil && !w.spareHost && len(s.newestRecord().PoolsAwaiting(hostAddress(spare))) > 0 {
		s.log("the operator puts the block of %s back", spare)
		w.spareHost = true
	}
}

// extendVolumes does what a plan asks for a volume that is to grow in a volume group.
func (s *simulation) extendVolumes(m plan.Message) {
	st, advice := s.newestRecord(), m.Remedy
	recorded, ok := st.Volumes.Get(string(m.Address))
	if !ok || m.Code != plan.CodeUnsupported {
		return
	}
	if advice.Kind == plan.RemedyExtend && !isWorkedOn(st, recorded) {
		err := s.world.ExtendVolume(advice.Host.Short(), advice.Path, advice.MiB<<20)
		s.log("the operator extends %s on %s: %v", advice.Path, advice.Host, err)
	}
	for _, v := range s.workload.storage.volumes {
		if v.address() == m.Address && advice.Kind == plan.RemedyGrowFirst {
			v.pool = s.workload.layout.addressOf(recorded.Pool.Path)
		}
	}
}

// isWorkedOn reports whether an operation runs for a volume, or its guest is busy or frozen.
func isWorkedOn(st state.State, v *state.Volume) bool {
	in, isAttached := st.Instances.Get(string(v.Instance))
	return isAttached && (in.Phase != state.Active || st.Busy(in.Address) != nil) ||
		slices.ContainsFunc(st.Running(), func(op *state.Operation) bool { return op.Volume != nil && op.Volume.UUID == v.UUID })
}

// noteForgottenDisks exempts the disks of a guest that is being given back from checkLeaks. It may have no domain.
func (s *simulation) noteForgottenDisks(m *member, op state.Operation) {
	if op.Action != state.Forget {
		return
	}
	if in, ok := m.lastNode.Load().State().Instances.Get(string(op.Instance)); ok {
		for _, d := range in.Disks {
			s.unrecorded.Store(d.Path, true)
		}
	}
}

// checkLeaks checks that the record knows every disk in Ceph and in the volume groups. One that was created late
// is exempt, because its operation may have cleaned up by then. So is the empty disk of a blank volume whose create
// has failed, which has no undo on purpose.
func (s *simulation) checkLeaks() {
	known := recordedFiles(s.newestRecord())
	for _, op := range s.newestRecord().Operations.All() {
		if op.Action != state.CreateVolume || op.Kind != "" || op.Phase == state.Done || op.Started.IsZero() {
			continue
		}
		if data, err := s.readFile(op.To.Short(), op.Volume.Path); err == nil && data == (sim.Data{}) {
			s.log("%s has left %s empty", op.ID, op.Volume.Path)
			known[op.Volume.Path] = true
		}
	}
	truth := s.world.Truth()
	for _, d := range truth.Domains { // Some were given back.
		for _, at := range d.Disks {
			known[at] = known[at] || d.Stamp == nil
		}
	}
	for _, d := range truth.Disks {
		_, isExempt := s.unrecorded.Load(d.Path)
		if !isFile(d.Path) && !known[d.Path] && !isExempt && path.Ext(d.Path) != ".label" &&
			!strings.HasPrefix(d.Name, "np-image") {
			s.stuckf("I6: %s is left over", strings.TrimPrefix(fmt.Sprint(d.Host, ":", d.Path), ":"))
		}
	}
}

func recordedFiles(st state.State) map[string]bool {
	known := map[string]bool{}
	note := func(disks ...state.Disk) {
		for _, d := range disks {
			known[d.Path] = true
		}
	}
	for _, in := range st.Instances.All() {
		if note(in.Disks...); in.Kept != nil {
			note(in.Kept.Disks...)
		}
		if source := in.KeptSource(); source != nil {
			note(source.Disks...)
		}
	}
	for _, v := range st.Volumes.All() {
		known[v.Path] = true
	}
	for _, trash := range st.Trash.All() {
		note(trash.Disks...)
	}
	for _, snapshot := range st.Snapshots.All() {
		for _, p := range snapshot.AllParts() {
			note(p.Disk)
		}
	}
	for _, shelved := range st.Shelved.All() {
		for _, set := range shelved.Sets() {
			note(set.Disks()...)
		}
	}
	return known
}
