package sharedpool

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

var san = hypervisor.Pool{Path: "/dev/san", Shared: true}

// rig is the simulated hosts a and b with a shared volume group, and their record.
type rig struct {
	*testing.T
	world *sim.World
	spec  *spec.Spec
	guard *Guard // of the current leader

	mu      sync.Mutex
	st      state.State
	term    uint64
	volumes int
}

type leader struct {
	*rig
	elected uint64
}

func (l leader) Term() uint64 { return l.elected }

func (r *rig) State() state.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.st
}

func (r *rig) Propose(_ context.Context, c state.Command) (result state.Result, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.st, result = state.Apply(r.st, state.Entry{Index: r.st.Index + 1, Term: r.term, At: time.Now(), Command: c})
	return result, nil
}

func withRig(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, world: sim.New(sim.Options{GroupChange: time.Second}), spec: &spec.Spec{
			Pools: []spec.Pool{{Path: san.Path, Shared: true}}, Fencing: spec.Fencing{Leases: "/leases"},
		}}
		defer r.world.Close()
		for _, name := range []string{"a", "b"} {
			r.spec.Hosts = append(r.spec.Hosts, spec.Host{Address: spec.Address(name), Name: name, URI: "sim://" + name})
		}
		r.st = state.State{Level: state.Level, ClusterID: "ours", Desired: state.NewDesired(r.spec)}
		r.elect()
		for _, name := range []string{"a", "b"} {
			r.want(r.host(name).SetClaim(t.Context(), hypervisor.Claim{Cluster: "ours"}), nil)
			_, err := r.host(name).EnsurePool(t.Context(), san)
			r.want(err, nil)
		}
		test(r)
		time.Sleep(2 * time.Hour) // Late calls arrive.
		if all := r.world.Truth().Violations; len(all) > 0 {
			t.Errorf("%+v", all)
		}
	})
}

func (r *rig) block(name string) *spec.Host { return &r.spec.Hosts[name[0]-'a'] }

func (r *rig) elect() {
	r.term++
	r.guard = &Guard{
		Record: leader{r, r.term},
		Block:  func(a spec.Address) (*spec.Host, error) { return r.block(string(a)), nil },
		Connect: func(ctx context.Context, h *spec.Host) (hypervisor.Host, error) {
			return r.world.Open(ctx, hypervisor.Target{Name: h.Name, URI: h.URI})
		},
	}
}

func (r *rig) host(name string) hypervisor.Host {
	conn, err := r.guard.Connect(r.Context(), r.block(name))
	r.want(err, nil)
	return r.guard.Wrap(r.block(name), conn)
}

func (r *rig) create(h hypervisor.Host) error {
	r.mu.Lock()
	r.volumes++
	name := fmt.Sprint("v", r.volumes)
	r.mu.Unlock()
	_, err := h.CreateVolume(r.Context(), san, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: 1})
	return err
}

func (r *rig) want(err, want error) {
	r.Helper()
	if !errors.Is(err, want) {
		r.Errorf("got %v, want %v", err, want)
	}
}

func (r *rig) wantManager(host spec.Address, unanswered int) {
	r.Helper()
	if m := r.State().ManagerOf(san.Path); m.Host != host || m.Unanswered != unanswered {
		r.Errorf("got %+v, want %s with %d unanswered", m, host, unanswered)
	}
}

// fence records a as fenced by the device with an index: its switch, or its lease.
func (r *rig) fence(device int) {
	a := r.block("a")
	a.Fence = &spec.Fence{Agent: "fence_sim"}
	r.st.Hosts = r.st.Hosts.With("a", &state.Host{Address: "a", Fencing: &state.Fencing{
		URI: a.URI, Stage: state.HostFenced, Proof: []string{r.st.FenceDevices(a)[device].ID},
	}})
}

func TestChangesGoThroughOneHost(t *testing.T) {
	withRig(t, func(r *rig) {
		r.want(r.create(r.host("a")), nil)
		var all sync.WaitGroup
		all.Go(func() { r.want(r.host("b").DeleteVolume(r.Context(), san, "v1"), nil) })
		for _, name := range []string{"a", "b", "a", "b"} {
			all.Go(func() { r.want(r.create(r.host(name)), nil) })
		}
		all.Wait()
		r.want(r.host("b").DeleteVolume(r.Context(), san, "v1"), hypervisor.ErrNotFound)
		r.wantManager("a", 0)

		r.world.SetCondition("a", sim.Hung)
		r.want(r.create(r.host("b")), nil)
		r.wantManager("b", 0)

		deposed := r.host("b")
		r.elect()
		r.want(r.create(deposed), hypervisor.ErrUnreachable)
	})
}

func TestAnUnansweredChangeKeepsItsHost(t *testing.T) {
	set := func(r *rig, conditions ...sim.Condition) {
		for _, c := range conditions {
			r.world.SetCondition("a", c)
		}
	}
	for name, c := range map[string]struct {
		then       func(*rig)
		err        error
		manager    spec.Address
		unanswered int
	}{
		"answers":                 {func(*rig) {}, nil, "a", 1},
		"cut off":                 {func(r *rig) { set(r, sim.Cut) }, hypervisor.ErrUnreachable, "a", 1},
		"lease expired":           {func(r *rig) { set(r, sim.Cut); r.fence(1) }, hypervisor.ErrUnreachable, "a", 1},
		"called off, but answers": {func(r *rig) { r.fence(0) }, hypervisor.ErrUnreachable, "a", 1},
		"mode fenced": {
			func(r *rig) { set(r, sim.Cut); r.block("a").Mode = spec.ModeFenced }, hypervisor.ErrUnreachable, "a", 1,
		},
		"switched off": {func(r *rig) { set(r, sim.Down); r.fence(0) }, nil, "b", 0},
		"rebooted":     {func(r *rig) { set(r, sim.Down, sim.Up) }, nil, "a", 0},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				r.world.Inject(sim.Fault{Kind: sim.Late, Method: "CreateVolume", After: time.Hour, Times: 1})
				r.want(r.create(r.host("a")), hypervisor.ErrUnknown)
				r.elect()
				c.then(r)
				r.want(r.create(r.host("b")), c.err)
				r.wantManager(c.manager, c.unanswered)
			})
		})
	}
}

func TestAChangeDoesNotReachALaterBoot(t *testing.T) {
	withRig(t, func(r *rig) {
		r.want(r.guard.change(r.Context(), r.block("a"), san, func(ctx context.Context, h hypervisor.Storage) error {
			r.world.SetCondition("a", sim.Down)
			r.world.SetCondition("a", sim.Up)
			return h.DeleteVolume(ctx, san, "v")
		}), hypervisor.ErrUnreachable)
	})
}

func TestGuestsNeedLeases(t *testing.T) {
	withRig(t, func(r *rig) {
		const id = "09fff648-4a55-40bc-9f91-11100d62a307"
		ctx, a := r.Context(), r.host("a")
		r.want(r.create(a), nil)
		r.want(a.CopyVolume(ctx, id, hypervisor.VolumeCopy{
			To: hypervisor.Content{Path: "/dev/san/v1", Format: "raw"},
		}, nil), nil)
		r.want(a.DefineDomain(ctx, hypervisor.Definition{
			UUID: id, Name: "g", VirtType: "kvm", VCPUs: 1, MemoryMiB: 64,
			Disks: []hypervisor.Disk{{Path: "/dev/san/v1", Format: "raw", Role: hypervisor.DiskRoot, Shared: true}},
		}), nil)
		r.world.SetCondition("a", sim.Down) // The check before the copy doesn't outlast this.
		r.world.SetCondition("a", sim.Up)
		to := hypervisor.MigrateRequest{Dest: hypervisor.Target{Name: "b", URI: "sim://b"}, SharedStorage: true}
		for _, step := range []struct {
			host string
			run  func() error
		}{
			{"a", func() error { return a.StartDomain(ctx, id) }},
			{"b", func() error { return a.Migrate(ctx, id, to, nil) }},
		} {
			r.world.SetWatchdog(step.host, false)
			r.want(step.run(), hypervisor.ErrRefused)
			r.world.SetWatchdog(step.host, true)
			r.want(step.run(), nil)
		}
	})
}

type onDisk struct {
	hypervisor.Host
	id string
}

func (h onDisk) Unwrap() hypervisor.Host { return h.Host }

func (h onDisk) PhysicalVolumes(context.Context, hypervisor.Pool) ([]string, error) {
	return []string{h.id}, nil
}

func TestSurvey(t *testing.T) {
	for _, c := range []struct {
		shared, watchdog bool
		disk, want       string // of b; a has disk 1
	}{
		{true, true, "1", ""},
		{false, false, "2", ""},
		{true, false, "1", "without a watchdog"},
		{false, true, "1", "a has the same volume group"},
		{true, true, "2", "a has another volume group"},
	} {
		withRig(t, func(r *rig) {
			pool, s := &spec.Pool{Path: san.Path, Shared: c.shared}, r.guard.Survey(r.st, r.spec)
			r.world.SetWatchdog("b", c.watchdog)
			r.want(s.Examine(r.Context(), r.block("a"), onDisk{r.host("a"), "1"}, pool), nil)
			r.want(s.Examine(r.Context(), r.block("b"), onDisk{r.host("b"), c.disk}, pool), nil)
			if why, _ := s.Judge(r.block("b"), pool); !strings.Contains(why, c.want) || c.want == "" && why != "" {
				r.Errorf("%+v: %q", c, why)
			}
		})
	}
}
