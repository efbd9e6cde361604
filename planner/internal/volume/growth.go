package volume

import "github.com/novaplan/novaplan/planner/placement"

// AddGrowth raises the needs of the volumes that travel with a guest to the size that the plan gives them afterwards.
func (l *Ledger) AddGrowth(needs []placement.Volume) {
	for k, need := range needs {
		if v := l.entries[need.Address]; need.MiB > 0 && needsGrowth(v) && !l.changesPool(v) &&
			len(l.given.Options.Asks) == 0 && !l.holds.Has(need.Address) {
			needs[k].MiB = int64(v.want.Size)
		}
	}
}
