package replica

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// site is a guest on host a with a replica on host b, and a record that no controller works on.
type site struct {
	*testing.T
	world  *sim.World
	rounds *Rounds

	mu       sync.Mutex
	st       state.State
	changed  chan struct{}
	isSilent bool // of host b
	broken   error
}

const (
	clusterID = "5d1c7a52-98f3-4e0b-8a36-0c6f4b7e2d90"
	guestUUID = "0b8f6f0e-6b1c-4a58-9d0a-3f2f5f1f7a11"
	guestDisk = "/pool/root.qcow2"
)

// inSite runs a test in virtual time.
func inSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, world: sim.New(sim.Options{}), changed: make(chan struct{})}
		h, pool := s.world.OpenDirect("a"), hypervisor.Pool{Path: "/pool"}
		_, err := h.EnsurePool(t.Context(), pool)
		s.must(err)
		_, err = h.CreateVolume(t.Context(), pool,
			hypervisor.VolumeSpec{Name: "root.qcow2", Format: "qcow2", Bytes: 1 << 20})
		s.must(err)
		s.must(h.DefineDomain(t.Context(), hypervisor.Definition{
			UUID: guestUUID, Name: "db", VirtType: "kvm", Arch: "x86_64", VCPUs: 1, MemoryMiB: 128,
			Stamp: hypervisor.Stamp{Cluster: clusterID, Instance: guestUUID, Generation: 1},
			Disks: []hypervisor.Disk{{Path: guestDisk, Format: "qcow2", Role: hypervisor.DiskRoot}},
		}))
		s.must(h.StartDomain(t.Context(), guestUUID))
		s.st = state.State{ClusterID: clusterID, Level: state.Level, Term: 1, Desired: state.NewDesired(&spec.Spec{
			Hosts:     []spec.Host{{Address: "host.a", Name: "a"}, {Address: "host.b", Name: "b"}},
			Instances: []spec.Instance{{Address: "instance.db", Replica: &spec.Replica{Interval: 10 * time.Minute}}},
		})}
		s.st.Instances = s.st.Instances.With("instance.db", &state.Instance{
			Address: "instance.db", UUID: guestUUID, Domain: "db", Host: "host.a", Phase: state.Active, Generation: 1,
			Pool:  state.Pool{Path: "/pool"},
			Disks: []state.Disk{{Role: "root", Path: guestDisk, Format: "qcow2", Bytes: 1 << 20}},
		})
		s.st.Replicas = s.st.Replicas.With(guestUUID,
			&state.Replica{UUID: guestUUID, Instance: "instance.db", Host: "host.b"})
		s.rounds = New(&hostwork.Env{
			Record: s, Hosts: s, Log: slog.New(slog.DiscardHandler),
			Limits: timed.Limits{Call: timed.DefaultCall, Slow: timed.DefaultSlow},
		}, 5*time.Minute)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { _ = s.rounds.Run(ctx, s.changes, s.hasNoAnswer) })
		s.pass(time.Second)
		test(s)
	})
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *site) State() (st state.State) {
	s.locked(func() { st = s.st })
	return st
}

func (s *site) Propose(_ context.Context, c state.Command) (result state.Result, _ error) {
	s.locked(func() {
		s.st, result = state.Apply(s.st, state.Entry{Index: s.st.Index + 1, Term: 1, At: time.Now(), Command: c})
		close(s.changed)
		s.changed = make(chan struct{})
	})
	return result, nil
}

func (s *site) Term() uint64 { return 1 }

func (s *site) changes() (c <-chan struct{}) {
	s.locked(func() { c = s.changed })
	return c
}

func (s *site) Host(_ context.Context, a spec.Address) (_ hypervisor.Host, err error) {
	s.locked(func() { err = s.broken })
	return s.world.OpenDirect(a.Short()), err
}

func (s *site) Target(a spec.Address) (hypervisor.Target, error) {
	return hypervisor.Target{Name: a.Short()}, nil
}

func (s *site) hasNoAnswer(a spec.Address) (is bool) {
	s.locked(func() { is = s.isSilent && a == "host.b" })
	return is
}

func (s *site) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (s *site) write(value uint32) {
	s.Helper()
	_, err := s.world.WriteDisk("a", guestUUID, 0, value)
	s.must(err)
}

func (s *site) status() planner.RoundStatus { return s.rounds.Statuses()[guestUUID] }

// isCurrent reports whether the replica has the content of the guest's disk.
func (s *site) isCurrent() bool {
	s.Helper()
	replica, _ := s.State().Replicas.Get(guestUUID)
	if replica.Copy == nil {
		s.Fatalf("there is no copy: %+v", s.status())
	}
	want, err := s.world.ReadFile("a", guestDisk)
	s.must(err)
	got, err := s.world.ReadFile("b", replica.Copy.Disks[0].Base)
	s.must(err)
	return got == want
}

func TestAWriteArrivesWithinTheInterval(t *testing.T) {
	inSite(t, func(s *site) {
		for value := range uint32(3) {
			if s.write(value + 1); s.isCurrent() {
				s.Fatal("the replica has a write before any round")
			}
			if s.pass(10 * time.Minute); !s.isCurrent() {
				s.Fatalf("write %d has not arrived: %+v", value+1, s.status())
			}
		}
	})
}

func TestASilentPartnerIsAwaitedWithoutAFailure(t *testing.T) {
	inSite(t, func(s *site) {
		s.locked(func() { s.isSilent = true })
		s.write(1)
		if s.pass(time.Hour); s.isCurrent() || !s.status().AwaitsHost || s.status().Failures > 0 {
			s.Fatalf("got %+v", s.status())
		}
		s.locked(func() { s.isSilent = false })
		if s.pass(roundRecheck + time.Second); !s.isCurrent() {
			s.Fatalf("no round has followed the host's return: %+v", s.status())
		}
	})
}

func TestFailedRoundsPauseEverLonger(t *testing.T) {
	inSite(t, func(s *site) {
		s.locked(func() { s.broken = errors.New("no such host") })
		s.write(1)
		s.pass(2 * time.Hour)
		if got := s.status(); got.Failures < 5 || got.Failures > 20 || got.Error != "no such host" {
			s.Fatalf("got %+v", got)
		}
		s.locked(func() { s.broken = nil })
		if s.pass(2 * longestRoundPause); !s.isCurrent() || s.status().Error != "" {
			s.Fatalf("the rounds have not recovered: %+v", s.status())
		}
	})
}
