package connect

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/internal/platform"
)

// Preload reads a folder's record while its spec is evaluated. It only saves time: if the spec turns out to belong to
// another record, the record has changed meanwhile or anything has failed, the record is read again. A nil Preload
// reads nothing.
type Preload struct {
	dir    string
	change cluster.Change
	bytes  uint64

	cancel context.CancelFunc
	done   chan struct{}
	took   time.Duration // set before done is closed
	result atomic.Pointer[state.State]
}

// StartPreload begins to read the record that the spec in dir probably belongs to. It returns nil if there is none, or
// if memory is short. The caller must call Stop.
func StartPreload(ctx context.Context, c *cli.Context, dir string, simulate bool) *Preload {
	loc := Locate(c, dir, simulate, "")
	if loc.Server != nil {
		return nil
	}
	change, ok := cluster.LatestChange(loc.RecordDir())
	bytes := loc.expectedBytes()
	if !ok || platform.AddressSpaceLimited() || bytes > uint64(tuning.AllowedMemory()/4) {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	p := &Preload{dir: loc.RecordDir(), change: change, bytes: bytes, cancel: cancel, done: make(chan struct{})}
	tuning.ExpectHeap(bytes)
	go p.run(ctx)
	return p
}

func (p *Preload) run(ctx context.Context) {
	defer close(p.done)
	defer func(began time.Time) {
		p.took = time.Since(began)
		_ = recover() // The second reading panics too, in the goroutine that reports it as a bug.
	}(time.Now())
	if st, err := cluster.ReadOnly(ctx, p.dir); err == nil {
		p.result.Store(&st)
	}
}

// Stop ends the reading and drops its result. When it returns, the record is unlocked and no temporary file is left.
func (p *Preload) Stop() {
	if p != nil {
		p.cancel()
		<-p.done
		p.result.Store(nil)
	}
}

// AsBackground describes the reading to the evaluation, whose limits it must not count against.
func (p *Preload) AsBackground() *specdir.Background {
	if p == nil {
		return nil
	}
	return &specdir.Background{Bytes: p.bytes, Stop: func() time.Duration {
		p.Stop()
		return 2 * p.took // Parts of the reading take two processors.
	}}
}

// finish is like loadRecordAndHosts. ok is false unless what was read is the present record at loc.
func (p *Preload) finish(loc Location) (_ state.State, hosts *backend.Backend, ok bool) {
	defer p.Stop()
	if p == nil || p.dir != loc.RecordDir() || !p.isUsable() {
		return state.State{}, nil, false
	}
	var err error
	if loc.Simulate { // They load while the record still does, because they need no secrets and so no cluster id.
		hosts, err = backend.OpenReadOnly(loc.backendConfig(""))
	}
	<-p.done
	st := p.result.Load()
	if err == nil && st != nil && st.Mode == loc.Mode() && p.isUsable() {
		if hosts == nil {
			hosts, err = backend.OpenReadOnly(loc.backendConfig(st.ClusterID))
		}
		return *st, hosts, err == nil
	}
	if hosts != nil {
		_ = hosts.Close() // They are a copy in memory.
	}
	return state.State{}, nil, false
}

// isUsable reports whether the reading has or may yet have a result, and the record has not changed since it began.
func (p *Preload) isUsable() bool {
	select {
	case <-p.done:
		if p.result.Load() == nil {
			return false
		}
	default:
	}
	change, ok := cluster.LatestChange(p.dir)
	return ok && change == p.change
}
