package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"slices"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/backup/s3"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

type bucketStore struct {
	*s3.Bucket
	trustsChecksums bool
}

func (s bucketStore) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	var sent counter
	err := s.Bucket.Put(ctx, name, func(w io.Writer) error { return write(io.MultiWriter(w, &sent)) })
	if err != nil {
		return err
	}
	return s.checkLength(ctx, name, int64(sent))
}

func (s bucketStore) Resume(ctx context.Context, name string, length int64, write func(int64, io.Writer) error) error {
	if err := s.Bucket.Resume(ctx, name, length, hypervisor.Stride(length), write); err != nil {
		return err
	}
	return s.checkLength(ctx, name, length)
}

// checkLength matters if a file isn't read back. The checksum of each part doesn't show that all parts were joined.
func (s bucketStore) checkLength(ctx context.Context, name string, sent int64) error {
	if !s.trustsChecksums {
		return nil
	}
	files, err := s.Stat(ctx, []string{name})
	if stored := files[name].Bytes; err == nil && stored != sent {
		return fmt.Errorf("%w: the bucket has %d of the %d bytes of %s", ErrDamaged, stored, sent, name)
	}
	return err
}

// ChecksUploads takes nobody's word for it, because some services ignore the checksums that they are sent.
func (s bucketStore) ChecksUploads(ctx context.Context) bool {
	if !s.trustsChecksums {
		return false
	}
	checks, _ := s.RefusesWrongChecksums(ctx) // In doubt, uploads are read back.
	return checks
}

func (s bucketStore) Get(ctx context.Context, name string, w io.Writer) error {
	exists, err := s.Bucket.Get(ctx, name, w)
	if !exists {
		return missing(name)
	}
	return err
}

func (s bucketStore) Open(ctx context.Context, name string) (Ranges, error) {
	f, err := s.Bucket.Find(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return Ranges{}, missing(name)
	}
	return Ranges{f.Length(), f.Get}, err
}

func (s bucketStore) List(ctx context.Context) (map[string]int64, error) {
	return s.Bucket.List(ctx, prefix)
}

// These match the beginning that the files of one guest from one year share, and that of the files of one backup.
var (
	yearPrefix   = lazy.Regexp(`^(.*-\d{4})\d{4}T\d{6}Z-`)
	backupPrefix = lazy.Regexp(`^([^.]*\.)`)
)

// maxOtherObjects is how many objects of others a listing may pass, which is one page.
const maxOtherObjects = 1000

// Stat lists once for each guest and year. Where many guests of other stacks have the same name, it lists once for each
// backup instead.
func (s bucketStore) Stat(ctx context.Context, names []string) (map[string]File, error) {
	files := map[string]File{}
	for _, ofYear := range groupByPrefix(names, yearPrefix()) {
		err := s.statTogether(ctx, ofYear, 2*len(ofYear)+maxOtherObjects, files)
		if errors.Is(err, s3.ErrTooMany) {
			for _, ofBackup := range groupByPrefix(ofYear, backupPrefix()) {
				if err = s.statTogether(ctx, ofBackup, s3.NoLimit, files); err != nil {
					break
				}
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

// statTogether lists by the longest common prefix of sorted names, and adds those that exist to files.
func (s bucketStore) statTogether(ctx context.Context, names []string, limit int, files map[string]File) error {
	first, last, n := names[0], names[len(names)-1], 0
	for n < len(first) && first[n] == last[n] {
		n++
	}
	found, err := s.Describe(ctx, first[:n], limit)
	for _, name := range names {
		if f, ok := found[name]; ok {
			files[name] = File(f)
		}
	}
	return err
}

// groupByPrefix returns sorted groups of the names for which a pattern captures the same text. Other names stand alone.
func groupByPrefix(names []string, pattern *regexp.Regexp) [][]string {
	groups := map[string][]string{}
	for _, name := range slices.Sorted(slices.Values(names)) {
		key := name
		if match := pattern.FindStringSubmatch(name); match != nil {
			key = match[1]
		}
		groups[key] = append(groups[key], name)
	}
	return slices.SortedFunc(maps.Values(groups), slices.Compare)
}
