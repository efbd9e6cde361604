package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup/s3"
	"github.com/novaplan/novaplan/spec"
)

// Access opens buckets and encrypted stores with the secrets of a spec.
type Access struct {
	Spec    *spec.Spec
	Unseal  func(spec.Secret) (string, error)
	Folders Folders // if they are simulated, one of them stands in for each bucket
	// Retrying, unless it is nil, is told while a bucket keeps failing.
	Retrying func(message string)
}

// OpenBucket returns the store with a spec.Bucket.URL.
func (a Access) OpenBucket(url string) (Store, error) {
	if lack := (state.BackupStore{Bucket: url}).DescribeMissingBlock(a.Spec); lack != "" {
		return nil, errors.New(lack)
	}
	if a.Folders.Simulated {
		return a.Folders.Open("buckets/"+url, true)
	}
	at := a.Spec.BucketAt(url)
	access, accessErr := a.Unseal(at.AccessKey)
	secret, secretErr := a.Unseal(at.SecretKey)
	if err := errors.Join(accessErr, secretErr); err != nil {
		return nil, fmt.Errorf("the credentials of %s: %w", at.Address, err)
	}
	bucket, err := s3.Open(at, access, secret)
	if err != nil {
		return nil, err
	}
	bucket.Retrying = a.Retrying
	return bucketStore{bucket, at.TrustChecksums}, nil
}

// IgnoredChecksums is the waste of a bucket whose checksums are to be trusted, but can't be.
const IgnoredChecksums = "the service doesn't refuse a wrong checksum, so uploads are downloaded again in spite of " +
	"trust_checksums"

// ProbeBucket writes, reads and deletes a small file. With an error backups would fail, and with waste they would only
// take ever more room, or more traffic than the block asks for.
func (a Access) ProbeBucket(ctx context.Context, url string) (waste string, err error) {
	const name = "np-doctor-probe"
	s, err := a.OpenBucket(url)
	if err != nil {
		return "", err
	}
	var read bytes.Buffer
	if err = s.Put(ctx, name, func(w io.Writer) error { _, err := io.WriteString(w, name); return err }); err == nil {
		err = s.Get(ctx, name, &read)
	}
	if err == nil && read.String() != name {
		err = errors.New("a test file comes back changed")
	}
	if err != nil {
		return "", err
	}
	if err := s.Delete(ctx, name); err != nil {
		return "old backups can't be pruned: " + err.Error(), nil
	}
	if bucket, ok := s.(bucketStore); ok {
		if n, err := bucket.CountUnfinished(ctx, prefix, time.Now().AddDate(0, 0, -7)); err != nil {
			return "interrupted uploads can't be cleared away: " + err.Error(), nil
		} else if n > 0 {
			return fmt.Sprintf("uploads that have been unfinished for a week take room: %d", n), nil
		}
		if bucket.trustsChecksums && !bucket.ChecksUploads(ctx) {
			return IgnoredChecksums, nil
		}
	}
	return "", nil
}

// SurvivesTheft reports whether a bucket would keep backups that somebody with its key tries to destroy. A simulated
// one does.
func (a Access) SurvivesTheft(ctx context.Context, url string) (bool, error) {
	s, err := a.OpenBucket(url)
	if bucket, ok := s.(bucketStore); ok {
		return bucket.SurvivesTheft(ctx)
	}
	return err == nil, err
}
