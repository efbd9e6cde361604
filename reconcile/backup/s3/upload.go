package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

// partsAtOnce is how many parts of a file are under way, while one more is filled.
const partsAtOnce = 4

// Put creates a file from the output of write, which it calls once. After an error, Delete removes what is left.
func (b *Bucket) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	return b.put(ctx, &upload{file: name, most: b.segmentParts}, write)
}

// Resume is Put for a file whose content is known, and has that length. It keeps the segments of an interrupted call,
// and tells write at which byte to begin. New segments have about stride bytes, if an object can have so many.
func (b *Bucket) Resume(
	ctx context.Context, name string, length, stride int64, write func(from int64, w io.Writer) error,
) error {
	f, err := b.Find(ctx, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) || f.Length() >= length {
		return err
	}
	u := &upload{file: name, segment: len(f.segments), most: min(max(2, int(stride/int64(b.partBytes))), b.segmentParts)}
	if err := b.abortUploads(ctx, b.segmentKey(name, u.segment)); err != nil {
		return err
	}
	return b.put(ctx, u, func(w io.Writer) error { return write(f.Length(), w) })
}

func (b *Bucket) put(ctx context.Context, u *upload, write func(io.Writer) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	u.Bucket, u.fail, u.spare = b, fail, make(chan []byte, partsAtOnce+1)
	u.sending.SetLimit(partsAtOnce)
	err := write(writerFunc(func(p []byte) (int, error) { return u.write(ctx, p) }))
	if err == nil {
		err = u.finishSegment(ctx)
	}
	fail(err)
	_ = u.sending.Wait() // Its error has reached write or finishSegment.
	return err
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// upload is the state of one Put.
type upload struct {
	*Bucket
	file    string
	most    int // parts in a segment
	fail    context.CancelCauseFunc
	sending errgroup.Group
	filling []byte // the next part
	spare   chan []byte

	// These describe the current segment.
	segment int
	id      string // of its multipart upload, once it has a part
	doubled bool   // an unanswered call may have begun another one
	parts   []minio.CompletePart
	size    int64
}

func (u *upload) write(ctx context.Context, p []byte) (done int, err error) {
	for done < len(p) && ctx.Err() == nil {
		switch {
		case len(u.filling) < u.partBytes:
			n := min(len(p)-done, u.partBytes-len(u.filling))
			u.filling, done = append(u.filling, p[done:done+n]...), done+n
		case len(u.parts)+1 < u.most:
			err = u.sendPart(ctx)
		default:
			err = u.finishSegment(ctx)
		}
		if err != nil {
			u.fail(err)
		}
	}
	return done, context.Cause(ctx)
}

// contentMD5 returns the checksum that most servers verify, and that a bucket with object lock demands.
func contentMD5(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// sendPart starts to send what has been filled.
func (u *upload) sendPart(ctx context.Context) error {
	key := u.segmentKey(u.file, u.segment)
	if u.id == "" {
		u.parts = make([]minio.CompletePart, 0, u.most) // It never moves while parts are under way.
		if err := u.retry(ctx, "write "+u.file, func() (err error) {
			u.id, err = u.client.NewMultipartUpload(ctx, u.name, key, minio.PutObjectOptions{})
			u.doubled = u.doubled || err != nil
			return err
		}); err != nil {
			return err
		}
	}
	u.parts, u.size = append(u.parts, minio.CompletePart{PartNumber: len(u.parts) + 1}), u.size+int64(len(u.filling))
	data, part := u.filling, &u.parts[len(u.parts)-1]
	u.sending.Go(func() error {
		options, tries := minio.PutObjectPartOptions{Md5Base64: contentMD5(data), DisableContentSha256: true}, 0
		err := u.retry(ctx, "write "+u.file, func() error {
			sent, err := u.client.PutObjectPart(ctx, u.name, key, u.id, part.PartNumber, bytes.NewReader(data),
				int64(len(data)), options)
			part.ETag, tries = sent.ETag, tries+1
			return err
		})
		if err != nil {
			u.fail(err)
		} else if tries == 1 { // A request that has failed may still be reading its data.
			u.spare <- data[:0]
		}
		return err
	})
	select {
	case u.filling = <-u.spare:
	default:
		u.filling = make([]byte, 0, u.partBytes)
	}
	return nil
}

// finishSegment sends the last part of a segment, and makes it an object.
func (u *upload) finishSegment(ctx context.Context) error {
	key := u.segmentKey(u.file, u.segment)
	if u.id == "" { // It is the end of the file, and has one part.
		return u.retry(ctx, "write "+u.file, func() error {
			_, err := u.client.PutObject(ctx, u.name, key, bytes.NewReader(u.filling), int64(len(u.filling)),
				contentMD5(u.filling), "", minio.PutObjectOptions{DisableContentSha256: true})
			return err
		})
	}
	if err := u.sendPart(ctx); err != nil {
		return err
	}
	if u.sending.Wait() != nil {
		return context.Cause(ctx)
	}
	err := u.retry(ctx, "complete "+u.file, func() error {
		_, err := u.client.CompleteMultipartUpload(ctx, u.name, key, u.id, u.parts, minio.PutObjectOptions{})
		if minio.ToErrorResponse(err).Code == minio.NoSuchUpload { // An unanswered call may have completed it.
			if o, err := u.client.StatObject(ctx, u.name, key, minio.StatObjectOptions{}); err != nil || o.Size == u.size {
				return err
			}
		}
		return err
	})
	if err == nil && u.doubled {
		err = u.abortUploads(ctx, key)
	}
	u.segment, u.id, u.doubled, u.parts, u.size = u.segment+1, "", false, nil, 0
	return err
}

// abortUploads frees the parts of an object that was never completed, if the server allows that; see CountUnfinished.
func (b *Bucket) abortUploads(ctx context.Context, key string) error {
	return b.retry(ctx, "abort the upload of "+key, func() error {
		if err := b.client.RemoveIncompleteUpload(ctx, b.name, key); err != nil && mayPass(err) {
			return err
		}
		return ctx.Err()
	})
}

// CountUnfinished counts the open uploads that began before a time, of files whose names begin with start.
func (b *Bucket) CountUnfinished(ctx context.Context, start string, before time.Time) (n int, err error) {
	err = b.retry(ctx, "list unfinished uploads", func() error {
		page, err := b.client.ListMultipartUploads(ctx, b.name, b.prefix+start, "", "", "", 1000)
		if err == nil && len(page.Uploads) == 0 { // MinIO takes a prefix for a whole key. A policy may deny this call.
			page, _ = b.client.ListMultipartUploads(ctx, b.name, "", "", "", "", 1000)
		}
		for _, u := range page.Uploads {
			if strings.HasPrefix(u.Key, b.prefix+start) && !u.Initiated.IsZero() && u.Initiated.Before(before) {
				n++
			}
		}
		return err
	})
	return n, err
}
