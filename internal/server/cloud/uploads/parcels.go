package uploads

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// The image of a folder comes as a disk.Parcel before the spec that names it, so the record can't say that it must
// stay. An empty file beside it says so instead, until that spec is in force or its time is over.
const (
	markPrefix   = "expected-"
	markTime     = 24 * time.Hour
	parcelIdle   = time.Hour       // after which a parcel that has stopped coming is dropped
	maxParcels   = 64              // on their way at once
	keepPatience = 5 * time.Second // before Keep says that it is still at work
)

// parcel is a file on its way from a client to a majority of the members.
type parcel struct {
	turn           chan struct{} // held while the rest is used
	file           *os.File      // nil once it is installed or dropped, or if the store had it before
	sum            hash.Hash
	size, received int64
	touched        time.Time
	kept           chan struct{} // nil before Keep; closed when err is set
	err            error
}

// takeParcel returns the parcel with a digest, which may be new, once the caller has its turn.
func (s *Store) takeParcel(ctx context.Context, digest string) (p *parcel, release func(), err error) {
	if !isDigest(digest) {
		return nil, nil, &wire.Error{Code: wire.CodeInvalid, Message: "a digest is sha256: and 64 hex digits"}
	}
	for {
		s.mu.Lock()
		if p = s.parcels[digest]; p == nil && len(s.parcels) < maxParcels {
			p = &parcel{turn: make(chan struct{}, 1)}
			s.parcels[digest] = p
		}
		s.mu.Unlock()
		if p == nil {
			return nil, nil, &wire.Error{Code: wire.CodeBusy, Message: fmt.Sprintf(
				"%d uploads are unfinished; each is dropped an hour after its last piece", maxParcels)}
		}
		select {
		case p.turn <- struct{}{}:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
		s.mu.Lock()
		current := s.parcels[digest] == p
		s.mu.Unlock()
		if current {
			return p, func() { p.touched = time.Now(); s.releaseParcel(digest, p) }, nil
		}
		<-p.turn
	}
}

// releaseParcel ends the caller's turn, and forgets a parcel of which nothing is left.
func (s *Store) releaseParcel(digest string, p *parcel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.file == nil && p.kept == nil {
		delete(s.parcels, digest)
	}
	<-p.turn
}

func (p *parcel) drop() {
	if p.file != nil {
		dropPartial(p.file)
	}
	p.file, p.received = nil, 0
}

// Append adds a piece to a parcel of size bytes. It ignores a piece that doesn't begin where the last one ended.
func (s *Store) Append(ctx context.Context, digest string, size, offset int64, r io.Reader) (wire.UploadState, error) {
	p, release, err := s.takeParcel(ctx, digest)
	if err != nil {
		return wire.UploadState{}, err
	}
	defer release()
	if p.kept != nil || s.Size(digest) > 0 || p.file == nil && s.isElsewhere(ctx, digest) {
		return wire.UploadState{Received: size, Stored: true}, nil
	}
	if p.file == nil || p.size != size {
		p.drop()
		p.file, err = s.newPartial()
		if err != nil {
			return wire.UploadState{}, err
		}
		p.sum, p.size = sha256.New(), size
	}
	if err = s.checkSpace(size - p.received); err != nil {
		p.drop()
	} else if offset == p.received {
		var n int64
		to := io.MultiWriter(&guardedFile{store: s, file: p.file}, p.sum)
		n, err = io.Copy(to, io.LimitReader(r, size-offset))
		if _, broke := errors.AsType[*wire.Error](err); err == nil || broke { // Only the reader's errors are such.
			p.received += n
		} else {
			p.drop()
		}
	}
	return wire.UploadState{Received: p.received}, s.explain(err)
}

// Keep checks a parcel that has arrived, and has a majority of the voters hold it. That goes on in the background if it
// takes long, and the caller asks again until the result says Kept.
func (s *Store) Keep(ctx context.Context, digest string) (wire.UploadState, error) {
	p, release, err := s.takeParcel(ctx, digest)
	if err != nil {
		return wire.UploadState{}, err
	}
	defer release()
	if p.kept == nil {
		if p.file != nil && p.received < p.size || p.file == nil && s.Size(digest) == 0 && !s.isElsewhere(ctx, digest) {
			return wire.UploadState{Received: p.received}, nil // The leader may be a new one.
		}
		file, own := p.file, ""
		if file != nil {
			own = fmt.Sprintf("sha256:%x", p.sum.Sum(nil))
		}
		kept, size := make(chan struct{}), p.size
		p.file, p.kept = nil, kept
		go func() {
			defer close(kept)
			p.err = s.keep(s.life, digest, own, file, size)
		}()
	}
	select {
	case <-p.kept:
		p.kept = nil
		return wire.UploadState{Received: s.Size(digest), Stored: true, Kept: true}, s.explain(p.err)
	case <-time.After(keepPatience):
		return wire.UploadState{Received: max(p.size, s.Size(digest)), Stored: true}, nil
	case <-ctx.Done():
		return wire.UploadState{}, ctx.Err()
	}
}

// keep is the work of Keep. file is nil if a member has the parcel already.
func (s *Store) keep(ctx context.Context, digest, own string, file *os.File, size int64) error {
	if file != nil {
		defer dropPartial(file)
		if !disk.IsParcelOf(file, size, own, digest) {
			return &wire.Error{
				Code: wire.CodeInvalid, Message: "what has arrived doesn't have the image's checksum",
				Detail: []string{"If the file was changed during its upload, apply again."},
			}
		}
	}
	err := s.expect(digest)
	if err == nil && file != nil {
		err = s.install(file, digest)
	}
	if err == nil {
		_, err = s.Path(ctx, digest)
	}
	if err != nil {
		return err
	}
	return s.spread(ctx, digest, s.Size(digest), "&expected=true")
}

// explain words a lack of space for the client.
func (s *Store) explain(err error) error {
	if !errors.Is(err, ErrNoSpace) {
		return err
	}
	return &wire.Error{Code: wire.CodeTooLarge, Message: "the servers have no room for it: " + err.Error(),
		Detail: []string{fmt.Sprintf("Each keeps it in its data_dir (%s on the leader), whose disk must have %d GiB "+
			"free afterwards. Make room there, or make the image's source a URL.", s.Dir, KeepFree>>30)}}
}

func (s *Store) markPath(digest string) string {
	return filepath.Join(s.Dir, markPrefix+fileName(digest))
}

// expect keeps a file for a while although the record doesn't refer to it. The installation of a file makes it durable.
func (s *Store) expect(digest string) error {
	s.files.Lock()
	defer s.files.Unlock()
	if err := platform.MkdirPrivate(s.Dir); err != nil {
		return err
	}
	if _, arrived := inForce(s.Record.State())[digest]; arrived {
		return nil // A member that is asked late would keep the mark until its next sweep.
	}
	if err := os.WriteFile(s.markPath(digest), nil, 0o600); err != nil {
		return err
	}
	return os.Chtimes(s.markPath(digest), time.Time{}, time.Now())
}

// isExpected reports whether a spec that names a file may yet come into force. A plan that awaits approval may be it.
func (s *Store) isExpected(st state.State, digest string) bool {
	info, err := os.Stat(s.markPath(digest))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	for _, p := range st.Plans.All() {
		if !p.Manifest.Tenant && p.At.Sub(info.ModTime()) < markTime {
			return true
		}
	}
	return time.Since(info.ModTime()) < markTime
}

// hasServed reports whether a volume was filled from a file after that was last expected. Its spec has then come and
// is done with it, possibly between two sweeps or while this member was down.
func (s *Store) hasServed(st state.State, digest string) bool {
	mark, err := os.Stat(s.markPath(digest))
	return err == nil && slices.ContainsFunc(st.Desired.Spec.Volumes, func(want spec.Volume) bool {
		if new(want.File()).Content() != digest {
			return false
		}
		have, exists := st.Volumes.Get(string(want.Address))
		return exists && !have.Making && !have.CreatedAt.Before(mark.ModTime())
	})
}

// dropIdleParcels drops the parcels whose clients have gone.
func (s *Store) dropIdleParcels() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for digest, p := range s.parcels {
		select {
		case p.turn <- struct{}{}:
			if !p.touched.IsZero() && time.Since(p.touched) > parcelIdle {
				p.drop()
				delete(s.parcels, digest)
			}
			<-p.turn
		default:
		}
	}
}
