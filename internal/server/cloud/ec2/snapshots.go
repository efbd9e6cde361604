package ec2

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/internal/server/cloud"
)

// snapshotStates are the state of a snapshot and its progress.
var snapshotStates = map[cloud.VolumeStatus][2]string{
	cloud.VolumeCreating: {"pending", "0%"}, cloud.VolumeAvailable: {"completed", "100%"},
	cloud.VolumeError: {"error", "0%"},
}

// snapshot returns the account's snapshot with an id.
func (r *request) snapshot(id string) (*cloud.VolumeSnapshot, error) {
	for _, s := range r.VolumeSnapshots() {
		if snapshots.id(s.ID) == id {
			return s, nil
		}
	}
	return nil, snapshots.missing(id)
}

func tagsOfSnapshot(s *cloud.VolumeSnapshot) map[string]string {
	return withName(tagsOfObject(s.Object), s.Name, "")
}

func (r *request) snapshotFields(s *cloud.VolumeSnapshot) fields {
	all := fields{
		"snapshotId", snapshots.id(s.ID), "volumeId", volumes.id(s.VolumeID), "volumeSize", s.GiB,
		"status", snapshotStates[s.Status][0], "progress", snapshotStates[s.Status][1], "startTime", s.Created,
		"description", alwaysText(s.Attribute(cloud.AttrDescription)), "ownerId", r.account(), "encrypted", false,
		"storageTier", "standard", "tagSet", tagSet(tagsOfSnapshot(s)),
	}
	if s.Fault != nil {
		all = append(all, "statusMessage", s.Fault.Message)
	}
	return all
}

var snapshotListing = listing{kind: snapshots, set: "snapshotSet", ids: "SnapshotId", filters: map[string]string{
	"snapshot-id": "snapshotId", "volume-id": "volumeId", "volume-size": "volumeSize", "status": "status",
	"progress": "progress", "start-time": "startTime", "description": "description", "owner-id": "ownerId",
	"encrypted": "encrypted", "storage-tier": "storageTier",
}}

func (r *request) describeSnapshots(ctx context.Context) (fields, error) {
	includesSelf := func(accounts []string) bool {
		return len(accounts) == 0 || slices.Contains(accounts, "self") || slices.Contains(accounts, r.account())
	}
	asked := includesSelf(r.list("Owner")) && includesSelf(r.list("RestorableBy"))
	var rows []row
	for _, s := range r.VolumeSnapshots() {
		if rows = append(rows, row{id: snapshots.id(s.ID)}); asked {
			rows[len(rows)-1].describe = func() fields { return r.snapshotFields(s) }
		}
	}
	return r.answer(ctx, snapshotListing, rows)
}

var snapshotCodes = codes{
	cloud.OverQuota: "SnapshotLimitExceeded", cloud.WrongState: "IncorrectState", cloud.InUse: "IncorrectState",
}

func (r *request) createSnapshot(ctx context.Context) (fields, error) {
	vol, err := r.volume()
	tags, wrong := r.newTags(snapshots)
	name, tags, long := takeName(tags, "")
	if err = cmp.Or(err, wrong, long, cloud.CheckLabels(name, r.get("Description"))); err != nil {
		return nil, err
	}
	s, err := r.CreateVolumeSnapshot(ctx, cloud.NewVolumeSnapshot{
		Volume: vol.ID, Name: name, Force: true,
		Attributes: withTags(map[string]string{cloud.AttrDescription: r.get("Description")}, tags),
	})
	if err != nil {
		return nil, snapshotCodes.apply(err)
	}
	return r.snapshotFields(s), nil
}

func (r *request) deleteSnapshot(ctx context.Context) (fields, error) {
	s, err := r.snapshot(r.get("SnapshotId"))
	if err = cmp.Or(r.need("SnapshotId"), err); err != nil {
		return nil, err
	}
	return succeeded(snapshotCodes.apply(r.DeleteVolumeSnapshot(ctx, s.ID)))
}
