package state

import (
	"cmp"
	"slices"
	"strconv"
)

// The attributes by which the snapshots that clients ask for are rotated.
const (
	AttrSeries    = "backup_series" // equal for the backups that replace each other
	AttrRotation  = "backup_rotation"
	AttrProtected = "protected" // if it is set, the image can't be deleted
)

// rotateSeries deletes the oldest snapshots of a series beyond the newest snapshot's rotation count. That happens only
// now, so that a backup which fails costs none of the earlier ones.
func (t *transition) rotateSeries(made *DiskSnapshot) {
	newest, ok := t.Objects.Get(string(made.Address))
	if !ok || newest.Deleted || newest.Attributes[AttrSeries] == "" {
		return
	}
	keep, err := strconv.ParseUint(newest.Attributes[AttrRotation], 10, 31)
	if err != nil {
		return
	}
	tenant := made.Address.Tenant()
	var series []*Object
	for o := range t.ObjectsOf(tenant, "snapshot") {
		if o.Attributes[AttrSeries] == newest.Attributes[AttrSeries] && !o.Deleted && t.Exists(o.Address) {
			series = append(series, o)
		}
	}
	slices.SortFunc(series, func(a, b *Object) int {
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(b.Version, a.Version))
	})
	for _, old := range series[min(len(series), int(keep)):] {
		switch {
		case old.Attributes[AttrProtected] != "":
		case old.Block != (Block{}):
			o := *old
			o.Deleted, o.Updated, o.Version = true, t.Time, t.Index
			t.Objects = t.Objects.With(string(o.Address), &o)
		case t.Desired.Index.Images[old.Address] == nil: // Otherwise a block of the folder keeps it.
			t.discardSnapshotAs(Uneventful, old.Address, snapshotRetention)
		}
	}
	if t.OwnedByAPI(tenant) && t.sweepObjects(tenant) {
		t.Desired = t.desiredWithObjects(tenant)
	}
}
