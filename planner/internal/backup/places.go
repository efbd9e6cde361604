package backup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// newBackupJob returns a job with the places and keys of a backup block. A pool's host is the instance's host at the
// time of the backup.
func newBackupJob(x *spec.Index, b *spec.Backup, tenant string) (job *state.BackupJob, err error) {
	job = &state.BackupJob{}
	job.Store, err = offsiteStore(x, b.Bucket, b.Key)
	if err == nil && b.CopyTo != "" {
		job.CopyTo, err = offsiteStore(x, b.CopyTo, b.Key)
		job.CopyTo.Managed = true
	}
	switch {
	case err != nil, b.Bucket != "":
	case x.Pools[b.Pool] != nil:
		job.Store.Pool = state.NewPool(*x.Pools[b.Pool])
	case b.Pool != "":
		err = fmt.Errorf("there is no %s", b.Pool)
	default: // A spec may come through the API, unchecked by the language.
		job.Store.Folder, err = state.FolderStore(b.Folder, tenant).Folder, spec.CheckBackupFolder(b.Folder, tenant)
	}
	return job, err
}

// offsiteStore resolves a bucket and a key, which may each be "". A key that is missing never means plain files.
func offsiteStore(x *spec.Index, bucket, key spec.Address) (store state.BackupStore, err error) {
	if b := x.Buckets[bucket]; b != nil {
		store.Bucket, key = b.URL(), cmp.Or(key, b.Key)
	} else if bucket != "" {
		return store, fmt.Errorf("there is no %s", bucket)
	}
	if k := x.BackupKeys[key]; k != nil && k.Recipient != "" {
		store.Key = k.Recipient
	} else if key != "" {
		return store, fmt.Errorf("there is no %s", key)
	}
	return store, nil
}

// describePlaces says where the backups of a block go.
func describePlaces(b *spec.Backup, job *state.BackupJob) string {
	text := cmp.Or(string(b.Pool), string(b.Bucket), "folder "+b.Folder) + describeEncryption(job.Store)
	if b.CopyTo != "" {
		text += ", and a copy to " + string(b.CopyTo) + describeEncryption(job.CopyTo)
	}
	return text
}

func describeEncryption(s state.BackupStore) string {
	switch {
	case s.Key != "":
		return " (encrypted)"
	case s.Bucket != "":
		return " (not encrypted)"
	}
	return ""
}

// warnUnreadable warns of the backups and copies whose bucket or key the spec lacks. The host stack has those blocks,
// so it hears of all stacks' backups.
func warnUnreadable(given *input.Given, out *draft.Draft) {
	isReadable := true
	for b := range given.State.DistinctBackups() {
		for _, store := range b.Places() {
			isReadable = isReadable && store.DescribeMissingBlock(given.Spec) == ""
		}
	}
	if isReadable {
		return
	}
	needing := map[string][]string{}
	for _, b := range given.State.Backups.All() {
		for _, store := range b.Places() {
			lack := store.DescribeMissingBlock(given.Spec)
			if ids := needing[lack]; lack != "" && (!given.IsTenant() || given.Owns(b.Instance)) &&
				(ids == nil || ids[len(ids)-1] != b.ID) {
				needing[lack] = append(ids, b.ID)
			}
		}
	}
	for _, lack := range slices.Sorted(maps.Keys(needing)) {
		ids := needing[lack]
		out.Warn(plan.Message{Code: plan.CodeBackupFails,
			Summary: fmt.Sprintf("files of %s can't be read: %s", phrase.Count(len(ids), "backup", "backups"), lack),
			Detail: []string{"That concerns " + phrase.List(ids, 3) + ".",
				advise.Command("backup delete %s", ids[len(ids)-1]) + " gives one up, in all its places."},
		})
	}
}
