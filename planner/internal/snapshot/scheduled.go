package snapshot

import (
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// ScheduledAddress names a scheduled snapshot after its instance and the time.
func ScheduledAddress(given *input.Given, in *spec.Instance, taken map[spec.Address]bool) spec.Address {
	name := in.Name + "-backup-" + given.Now.UTC().Format("20060102T150405Z")
	for n := 1; ; n++ {
		address := spec.NewAddress("snapshot", name).In(in.Address.Tenant())
		if n > 1 {
			address = spec.NewAddress("snapshot", name+"-"+strconv.Itoa(n)).In(in.Address.Tenant())
		}
		if _, made := given.State.Snapshots.Get(string(address)); !made && !taken[address] &&
			given.Index.Images[address] == nil {
			return address
		}
	}
}

// ScheduledOperation returns the operation that takes a scheduled snapshot of the instance with a UUID.
func ScheduledOperation(address spec.Address, uuid string, reason state.Reason) state.Operation {
	s := &state.DiskSnapshot{Address: address, ScheduledFor: uuid}
	return state.Operation{Action: state.SnapshotOrBackup, Snapshot: s, Reason: reason}
}
