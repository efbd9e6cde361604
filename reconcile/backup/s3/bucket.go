// Package s3 keeps files of any length in S3-compatible storage, with bounded memory and through outages.
//
// An object has at most 10,000 parts, and a part stays in memory until it has arrived. So a long file continues in
// further objects, its segments: NAME, NAME.0001 and so on. Begin at [Open].
package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/novaplan/novaplan/internal/lazy"
)

var segmentSuffix = lazy.Regexp(`\.\d{4}$`)

// segmentKey returns the key of a file's n-th segment, counted from 0.
func (b *Bucket) segmentKey(name string, n int) string {
	if n == 0 {
		return b.prefix + name
	}
	return fmt.Sprintf("%s%s.%04d", b.prefix, name, n)
}

// segment is one object of a file.
type segment struct {
	key      string
	size     int64
	modified time.Time
}

// NoLimit lets Describe list any number of objects.
const NoLimit = math.MaxInt

// ErrTooMany means that a listing has passed its limit.
var ErrTooMany = errors.New("too many objects")

// listFiles returns the ordered segments of the files whose names begin with start. It never returns a part of them.
// With more objects than limit, it returns ErrTooMany.
func (b *Bucket) listFiles(ctx context.Context, start string, limit int) (map[string][]segment, error) {
	found := map[string]segment{}
	options := minio.ListObjectsOptions{Prefix: b.prefix + start, Recursive: true, MaxKeys: 1000, FetchOwner: new(false)}
	err := b.retry(ctx, "list it", func() error {
		for o := range b.client.ListObjectsIter(ctx, b.name, options) {
			if o.Err != nil {
				return o.Err
			}
			found[o.Key] = segment{o.Key, o.Size, o.LastModified}
			if len(found) > limit {
				break
			}
		}
		return ctx.Err() // The client ends a cancelled list as if it were complete.
	})
	if err != nil {
		return nil, err
	}
	if len(found) > limit {
		return nil, ErrTooMany
	}
	files := map[string][]segment{}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		if !strings.HasSuffix(key, "/") {
			name := segmentSuffix().ReplaceAllString(strings.TrimPrefix(key, b.prefix), "")
			files[name] = append(files[name], found[key])
		}
	}
	return files, nil
}

// find returns the segments of a file, or fs.ErrNotExist. Only a list proves that: any proxy may answer with a 404.
func (b *Bucket) find(ctx context.Context, name string) ([]segment, error) {
	files, err := b.listFiles(ctx, name, NoLimit)
	if err == nil && files[name] == nil {
		err = fmt.Errorf("%s in bucket %s: %w", name, b.url, fs.ErrNotExist)
	}
	return files[name], err
}

// List returns the lengths of the files whose names begin with start, also of those in folders that begin with it.
func (b *Bucket) List(ctx context.Context, start string) (map[string]int64, error) {
	files, err := b.Describe(ctx, start, NoLimit)
	sizes := make(map[string]int64, len(files))
	for name, f := range files {
		sizes[name] = f.Bytes
	}
	return sizes, err
}

// File is the length of a file, and the time of its last write.
type File struct {
	Bytes    int64
	Modified time.Time
}

// Describe returns the files whose names begin with start, or ErrTooMany if they have more objects than limit.
func (b *Bucket) Describe(ctx context.Context, start string, limit int) (map[string]File, error) {
	listed, err := b.listFiles(ctx, start, limit)
	files := make(map[string]File, len(listed))
	for name, segments := range listed {
		var f File
		for _, s := range segments {
			f.Bytes += s.size
			if s.modified.After(f.Modified) {
				f.Modified = s.modified
			}
		}
		files[name] = f
	}
	return files, err
}

// Get copies a file to w, and reports false if it is known not to exist. A broken download goes on where it has ended.
func (b *Bucket) Get(ctx context.Context, name string, w io.Writer) (exists bool, err error) {
	f, err := b.Find(ctx, name)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return true, err
	}
	return true, f.Get(ctx, 0, f.Length(), w)
}

// Found is a file whose objects are known.
type Found struct {
	bucket   *Bucket
	name     string
	segments []segment
}

// Find returns a file, or fs.ErrNotExist.
func (b *Bucket) Find(ctx context.Context, name string) (Found, error) {
	segments, err := b.find(ctx, name)
	return Found{b, name, segments}, err
}

// Length returns the bytes of the file.
func (f Found) Length() (bytes int64) {
	for _, s := range f.segments {
		bytes += s.size
	}
	return bytes
}

// Get copies so many bytes from an offset on to w, or as many as there are.
func (f Found) Get(ctx context.Context, offset, length int64, w io.Writer) (err error) {
	end := offset + min(length, f.Length())
	for _, s := range f.segments {
		to := &download{w: w, at: max(0, offset), end: min(s.size, end)}
		for err == nil && to.at < to.end {
			if err = f.bucket.retry(ctx, "read "+f.name, func() error { return f.bucket.read(ctx, s, to) }); to.err != nil {
				err = to.err
			}
		}
		offset, end = offset-s.size, end-s.size
	}
	return err
}

// download has the range of a segment that is still to come, and keeps the writer's error apart from the connection's.
type download struct {
	w       io.Writer
	at, end int64
	err     error
}

func (d *download) Write(p []byte) (n int, _ error) {
	n, d.err = d.w.Write(p)
	d.at += int64(n)
	return n, d.err
}

// read asks for the rest of a download. It fails only if nothing arrives.
func (b *Bucket) read(ctx context.Context, s segment, to *download) error {
	from, options, isWhole := to.at, minio.GetObjectOptions{}, to.at == 0 && to.end == s.size
	if !isWhole {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", from, to.end-1))
	}
	body, info, header, err := b.client.GetObject(ctx, b.name, s.key, options)
	if err != nil {
		return err
	}
	defer body.Close()
	if info.Size >= 0 && info.Size != to.end-from ||
		!isWhole && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", from)) {
		return errors.New("the server sends other bytes than were asked for")
	}
	if _, err = io.CopyN(to, body, to.end-from); to.at > from || to.err != nil {
		return nil
	}
	return err
}

// Delete removes a file if it exists, and what an interrupted Put has left of it.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	segments, err := b.find(ctx, name)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = b.abortUploads(ctx, b.segmentKey(name, len(segments))) // Segments are completed in order.
	}
	for n := len(segments) - 1; n >= 0 && err == nil; n-- {
		err = b.retry(ctx, "delete "+name, func() error {
			return b.client.RemoveObject(ctx, b.name, segments[n].key, minio.RemoveObjectOptions{})
		})
	}
	return err
}
