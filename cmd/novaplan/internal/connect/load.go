package connect

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
)

// How many bytes of memory one byte of a file takes, once it is loaded and planned with.
const (
	snapshotGrowth = 100 // A snapshot is compressed.
	journalGrowth  = 2
)

// expectedBytes estimates the memory that a plan will take for the record and its simulated hosts.
func (l Location) expectedBytes() uint64 {
	bytes := snapshotGrowth * cluster.SnapshotBytes(l.RecordDir())
	if l.Simulate {
		bytes += journalGrowth * backend.SimulationBytes(l.backendConfig(""))
	}
	return uint64(bytes)
}

// loadRecordAndHosts replays the record and opens its hosts for reading. Simulated hosts are slow to load too, so
// both load at once. The hosts begin only when the record is fixed: older hosts would show as drift.
func loadRecordAndHosts(ctx context.Context, loc Location) (state.State, *backend.Backend, error) {
	tuning.ExpectHeap(loc.expectedBytes())
	var (
		loading  sync.WaitGroup
		hosts    *backend.Backend
		hostsErr error
	)
	st, err := readRecord(ctx, loc, func() {
		if loc.Simulate { // The cluster's id is for secrets, and reading simulated hosts needs none.
			loading.Go(func() { hosts, hostsErr = backend.OpenReadOnly(loc.backendConfig("")) })
		}
	})
	loading.Wait()
	if err != nil {
		if hosts != nil {
			_ = hosts.Close() // They are a copy in memory.
		}
		return state.State{}, nil, err
	}
	if hosts == nil && hostsErr == nil {
		hosts, hostsErr = backend.OpenReadOnly(loc.backendConfig(st.ClusterID))
	}
	return st, hosts, hostsErr
}

// readRecord returns the record at loc, or an empty one if there is none. For fixed, see cluster.ReadOnlyWith.
func readRecord(ctx context.Context, loc Location, fixed func()) (state.State, error) {
	st, err := cluster.ReadOnlyWith(ctx, loc.RecordDir(), fixed)
	switch {
	case errors.Is(err, cluster.ErrNoRecord):
		return loc.initialState(), nil
	case err == nil && st.Mode != loc.Mode():
		return state.State{}, fmt.Errorf("%s: %w", loc.RecordDir(), cluster.ErrMode)
	}
	return st, err
}
