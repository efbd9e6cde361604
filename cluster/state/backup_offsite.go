package state

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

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
