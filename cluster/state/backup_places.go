package state

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// BackupOrigin is another fleet that has made a backup. It is empty if a scan below levelIdentity didn't record which.
type BackupOrigin struct {
	Fleet   string `json:"fleet,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	Stack   string `json:"stack,omitempty"` // the tenant that had the guest there, if any
}

// String describes the fleet for people. That of a nil origin is the record's own.
func (o *BackupOrigin) String() string {
	switch {
	case o == nil:
		return "this fleet"
	case o.Cluster == "":
		return "another fleet"
	}
	return fmt.Sprintf("fleet %q (cluster %.8s)", o.Fleet, o.Cluster)
}

// OriginOf returns the fleet that has made a backup, or nil if that is this one.
func (st State) OriginOf(b *Backup) *BackupOrigin {
	if b.Origin != nil || !b.Pinned {
		return b.Origin
	}
	st = st.Unabridged()
	if in, ok := st.Instances.Get(string(b.Instance)); ok && in.UUID == b.UUID || st.EndedLives()[b.UUID] {
		return nil
	}
	return &BackupOrigin{}
}

// Places returns the stores that have the backup, the recorded one first.
func (b *Backup) Places() []BackupStore { return append([]BackupStore{b.Store}, b.Copies...) }

// StoreNear returns the store from which to read the backup: the wanted one if that has a copy.
func (b *Backup) StoreNear(wanted BackupStore) BackupStore {
	if at := slices.IndexFunc(b.Copies, wanted.Same); at >= 0 {
		wanted.Key, wanted.Dir = b.Copies[at].Key, b.Copies[at].Dir
		return wanted
	}
	return b.Store
}

// StoreAt is [State.StoreAt] for a caller that has only the spec.
func StoreAt(s *spec.Spec, place string, host spec.Address) (BackupStore, error) {
	return State{Desired: &Desired{Spec: s}}.StoreAt(place, host)
}

// StoreAt returns the store that a user names: a folder, a bucket, or a pool with the host to read it on. The host may
// be given by its name, and left out if any will do.
func (st State) StoreAt(place string, host spec.Address) (BackupStore, error) {
	s := st.Whole()
	a, err := spec.ParseAddress(place)
	if err == nil && a.Kind() == "bucket" {
		return bucketStoreAt(s, a)
	}
	if err != nil || a.Kind() != "pool" {
		return FolderStore(place, ""), spec.CheckBackupFolder(place, "")
	}
	at := slices.IndexFunc(s.Pools, func(p spec.Pool) bool { return p.Address == a })
	if at < 0 {
		return BackupStore{}, fmt.Errorf("there is no %s in the spec that was applied last", a)
	}
	pool := NewPool(s.Pools[at])
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if h.Address == host || h.Name == string(host) ||
			host == "" && (pool.Shared && st.ModeOf(h) != spec.ModeFenced || len(s.Hosts) == 1) {
			return BackupStore{Pool: pool, Host: h.Address}, nil
		}
	}
	return BackupStore{}, fmt.Errorf("say with -host on which of the fleet's hosts to read %s", a)
}

// DescribeMissingBlock says which block a spec lacks to read the store's files, and the remedy. It returns "" if none.
func (s BackupStore) DescribeMissingBlock(whole *spec.Spec) string {
	switch {
	case s.Bucket != "" && whole.BucketAt(s.Bucket) == nil:
		return fmt.Sprintf("no bucket block leads to %s: add one to the folder with the hosts, and apply it", s.Bucket)
	case s.Key != "" && whole.KeyOf(s.Key) == nil:
		return fmt.Sprintf("no backup_key block has the private key of %s: add one to the folder with the hosts, and "+
			"apply it", s.Key)
	}
	return ""
}

// HasManagedCopy reports whether copy_to has put the backup into a bucket.
func (b *Backup) HasManagedCopy() bool {
	return slices.ContainsFunc(b.Places(), func(s BackupStore) bool { return s.Managed })
}

// bucketStoreAt returns the store of the bucket with an address.
func bucketStoreAt(s *spec.Spec, a spec.Address) (BackupStore, error) {
	if at := slices.IndexFunc(s.Buckets, func(b spec.Bucket) bool { return b.Address == a }); at >= 0 {
		return BackupStore{Bucket: s.Buckets[at].URL()}, nil
	}
	return BackupStore{}, fmt.Errorf("there is no %s in the spec that was applied last; a folder is written ./%[1]s", a)
}

// checkOffsiteSealed rejects unsealed credentials and keys for backups, which the encoding would lose.
func checkOffsiteSealed(s *spec.Spec) error {
	for _, secret := range (&spec.Spec{Buckets: s.Buckets, BackupKeys: s.BackupKeys}).Secrets() {
		if len(secret.HMAC) == 0 {
			return fmt.Errorf("a secret of a %s or %s block was not sealed", kindBucket, kindBackupKey)
		}
	}
	return nil
}
