package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// Disks is an optional interface of a Planner that reads disks.
type Disks interface {
	ReadDisk(ctx context.Context, d disk.Readout) error
}

func (h *Handler) registerDownloadRoute() {
	register(h, operators().forStacks(), huma.Operation{
		OperationID: "download", Method: http.MethodPost, Path: "/v1/download", Tags: []string{"look"},
		Summary: "Stream one disk of a guest, a volume, a snapshot or a backup, as it was at one instant",
		Description: "The answer is lines of JSON, some of which are followed by bytes of the disk. A guest's disk " +
			"or a volume is first copied in its pool. That copy is deleted when the request ends, unless it has " +
			"broken off after a bookmark. It then stays until it is a day old.",
		Responses: map[string]*huma.Response{"200": {Description: "Pieces", Content: map[string]*huma.MediaType{
			"application/octet-stream": {Schema: h.schemaOf(wire.DiskPiece{})},
		}}},
	}, h.download)
}

// AwaitDownloads waits until the downloads under way have ended, and have deleted their copies.
func (h *Handler) AwaitDownloads() {
	h.downloads.Lock()
	defer h.downloads.Unlock()
}

func (h *Handler) download(ctx context.Context, req *in[wire.DownloadRequest]) (*huma.StreamResponse, error) {
	port, ok := h.Planner.(Disks)
	if !ok {
		return nil, h.readOnlyError()
	}
	d, about, err := findDisk(h.Planner.State(), scopeOf(ctx), req.Body)
	if err != nil {
		return nil, err
	}
	d.Bookmark, d.Offset, d.Length = req.Body.Bookmark, req.Body.Offset, req.Body.Length
	if d.Length == 0 {
		h.audit(ctx, state.Note{Kind: "download", Address: d.Of, Message: "download of " + d.Disk + " begun"})
	} else if h.rangeReaders.isNew([3]string{callOf(ctx).actor(req.Body.By), string(d.Of), d.Disk}) {
		h.audit(ctx, state.Note{Kind: "download", Address: d.Of, Message: "reading of ranges of " + d.Disk + " begun"})
	}
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		h.downloads.RLock()
		defer h.downloads.RUnlock()
		callOf(ctx).reserved.Release()
		ctx, cancel := h.watchCredentials(ctx)
		defer cancel()
		_, w := humago.Unwrap(hc)
		s, finish := beginPieces(ctx, w, cancel)
		if d.NeedsCopy() {
			d.Take = func(ctx context.Context, name string) error {
				at, err := h.takeCopy(ctx, s, req.Body.By, plan.Ask{
					Action: plan.AskSnapshot, Instance: d.Of, Name: name, Disk: d.Disk, Download: true,
				})
				about.At = cmp.Or(about.At, at) // A snapshot has its time.
				return err
			}
		}
		d.Begin = func(bytes int64, goesOn bool, at time.Time) error {
			about.Bytes, about.GoesOn, about.At = bytes, goesOn, cmp.Or(about.At, at)
			return s.send(wire.DiskPiece{Disk: &about}, nil)
		}
		d.Reached = func(bookmark string) error {
			return s.send(wire.DiskPiece{Bookmark: cmp.Or(bookmark, wire.VoidBookmark)}, nil)
		}
		d.Write = func(p []byte, at int64) error { return s.send(wire.DiskPiece{Offset: at, Length: int64(len(p))}, p) }
		d.Progress = func(done, total int64) { s.report("downloading", done, total) }
		last := wire.DiskPiece{End: true}
		if err := port.ReadDisk(ctx, d); errors.Is(err, disk.ErrNoRanges) {
			last = wire.DiskPiece{Error: &wire.Error{Code: wire.CodeConflict, Message: err.Error()}}
		} else if err != nil {
			last = wire.DiskPiece{Error: problem.AsError(h.redactError(ctx, cmp.Or(context.Cause(ctx), err)))}
		}
		finish(last)
	}}, nil
}

// rangeReaders remembers for an hour who has read which disk, so that the history doesn't get a line for each range.
type rangeReaders struct {
	mu    sync.Mutex
	since map[[3]string]time.Time
}

func (r *rangeReaders) isNew(key [3]string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.since[key]) < time.Hour {
		return false
	}
	maps.DeleteFunc(r.since, func(_ [3]string, at time.Time) bool { return time.Since(at) >= time.Hour })
	if r.since == nil {
		r.since = map[[3]string]time.Time{}
	}
	r.since[key] = time.Now()
	return true
}

// findDisk returns the disk that a request means, if it is the caller's.
func findDisk(
	st state.State, sc scope.Scope, req wire.DownloadRequest,
) (d disk.Readout, about wire.DownloadedDisk, err error) {
	d.Of, err = sc.ParseAddress(req.Address)
	if err != nil {
		return d, about, err
	}
	var names []string
	if in, ok := st.Instances.Get(string(d.Of)); ok {
		for _, one := range in.BackedUpDisks() {
			names = append(names, one.Name)
		}
	} else if _, ok := st.Volumes.Get(string(d.Of)); ok {
		names = []string{string(d.Of.Local())}
	} else if s, ok := st.Snapshots.Get(string(d.Of)); ok && !s.Temporary {
		d.Snapshot, about.At = s, s.At
		for _, p := range s.AllParts() {
			names = append(names, p.Of.Name)
		}
	} else if b, ok := st.Backups.Get(d.Of.Label()); ok && d.Of.Kind() == "backup" &&
		b.Instance.Tenant() == d.Of.Tenant() {
		d.Backup, about.At = b, b.At
		for _, one := range b.Disks {
			names = append(names, one.Name)
		}
	}
	_, isShelved := st.Shelved.Get(string(d.Of))
	switch {
	case !sc.Owns(d.Of), names == nil && !isShelved:
		return d, about, &wire.Error{Code: wire.CodeNotFound, Message: "there is no " + string(d.Of) + " with disks",
			Detail: []string{"`novaplan status`, `novaplan snapshot list` and `novaplan backup list` show what there is."}}
	case names == nil:
		return d, about, &wire.Error{Code: wire.CodeRefused, Message: string(d.Of) + " is shelved",
			Detail: []string{`Apply state = "stopped" for it first, or download one of its backups.`}}
	case req.Disk == "" && len(names) == 1:
		req.Disk = names[0]
	}
	d.Disk = cmp.Or(req.Disk, "root")
	if !slices.Contains(names, d.Disk) {
		return d, about, &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf("%s has no disk %.64q", d.Of, d.Disk),
			Detail: []string{"Choose one with -disk: " + strings.Join(names, ", ") + "."}}
	}
	about.Name, about.Others = d.Disk, slices.DeleteFunc(names, func(name string) bool { return name == d.Disk })
	return d, about, nil
}

// takeCopy carries out the snapshot that a download reads, and returns when that began. If ctx ends first, or the
// operation can't go on, it is undone.
func (h *Handler) takeCopy(ctx context.Context, s *pieceStream, by string, ask plan.Ask) (time.Time, error) {
	following, stop := context.WithCancel(ctx)
	defer stop()
	progress := h.Executor.Follow(following)
	id, err := h.approveCopy(ctx, by, ask)
	if err != nil {
		return time.Time{}, err
	}
	go func() {
		for p := range progress {
			if p.Operation.ID == id && p.Total > 0 {
				s.report("copying it on its host", p.Done, p.Total)
			}
		}
	}()
	err = h.Executor.AwaitOperations(ctx, []string{id})
	st := h.Planner.State()
	op, ok := st.Operations.Get(id)
	switch {
	case !ok:
		return time.Time{}, err
	case op.Phase == state.Done:
		return op.Started, nil
	case op.Phase.Final():
		return time.Time{}, fmt.Errorf("%s can't be copied for the download: %s",
			ask.Instance, cmp.Or(op.Error, op.CancelReason))
	}
	why := h.withParkedCause(ctx, wire.Operation{ID: id, Phase: string(op.Phase)}).Error
	err = cmp.Or(err, fmt.Errorf("%s can't be copied now: %s", ask.Instance,
		cmp.Or(why, "it waits for other work, which `novaplan status` shows")))
	ctx = context.WithoutCancel(ctx)
	if h.commitCancel(ctx, st, []string{id}, by) == nil {
		_ = h.Executor.AwaitOperations(ctx, []string{id}) // A copy that stays is deleted as expired trash.
	}
	return time.Time{}, err
}

// approveCopy plans and approves the snapshot of a download, and returns the ID of its operation.
func (h *Handler) approveCopy(ctx context.Context, by string, ask plan.Ask) (string, error) {
	c, opts := callOf(ctx), plan.Options{Tenant: ask.Instance.Tenant(), Asks: []plan.Ask{ask}}
	p, _, err := h.Planner.Plan(ctx, nil, opts)
	for tries := 0; err == nil && tries < 5; tries++ {
		n := slices.IndexFunc(p.Operations, func(op state.Operation) bool {
			return op.Snapshot.IsForDownload() && op.Snapshot.Address.Label() == ask.Name
		})
		if n < 0 || p.Blocked() != nil {
			return "", refusalOfCopy(p, ask.Instance)
		}
		var approved planner.Approved
		approved, err = h.Executor.Approve(context.WithoutCancel(ctx), planner.Approval{
			Options: opts, Base: p.Base, Digest: p.Digest, By: c.actor(by), Origin: c.caller.From, Request: ask.Name,
		})
		if p = approved.Plan; err == nil && !approved.Stale {
			for _, id := range approved.Operations {
				if op, ok := h.Planner.State().Operations.Get(id); ok && op.Request == ask.Name {
					return id, nil
				}
			}
			return "", errors.New("the copy for the download was withdrawn")
		}
	}
	return "", cmp.Or[error](err, &wire.Error{Code: wire.CodeStale, Message: "the fleet kept changing: try again"})
}

// refusalOfCopy says why a plan lacks the snapshot of a download.
func refusalOfCopy(p *plan.Plan, of spec.Address) error {
	m := p.Blocked()
	if n := slices.IndexFunc(p.Errors, func(m plan.Message) bool { return m.Address == of }); m == nil && n >= 0 {
		m = &p.Errors[n]
	}
	if m == nil {
		m = &plan.Message{
			Summary: string(of) + " can't be copied now", Detail: []string{"`novaplan status` shows why."},
		}
	}
	return &wire.Error{Code: wire.CodeRefused, Message: m.Summary, Detail: m.Detail}
}

// pieceWait is how long a client may read nothing. It then counts as dead, so that its copy is deleted.
const pieceWait = 10 * time.Minute

// pieceStream writes the answer to a download. It is safe for concurrent use.
type pieceStream struct {
	w        http.ResponseWriter
	turn     chan struct{} // held while writing
	progress atomic.Pointer[wire.DiskPiece]
}

// beginPieces begins an answer, and reports the progress each second until finish is called. That also keeps proxies
// from closing the connection. If the client is gone, it calls cancel.
func beginPieces(
	ctx context.Context, w http.ResponseWriter, cancel func(),
) (_ *pieceStream, finish func(wire.DiskPiece)) {
	w.Header().Set("Content-Type", "application/octet-stream")
	s := &pieceStream{w: w, turn: make(chan struct{}, 1)}
	s.report("preparing", 0, 0)
	ctx, stop := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	reporting.Go(func() {
		for ctx.Err() == nil {
			if s.send(*s.progress.Load(), nil) != nil {
				cancel()
			}
			_ = loop.Sleep(ctx, time.Second) // The loop's condition sees the end.
		}
	})
	return s, func(last wire.DiskPiece) {
		stop()
		reporting.Wait()
		_ = s.send(last, nil) // It fails only if the client is gone.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	}
}

func (s *pieceStream) report(step string, done, total int64) {
	s.progress.Store(&wire.DiskPiece{Step: step, Done: done, Total: total})
}

func (s *pieceStream) send(p wire.DiskPiece, data []byte) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	control := http.NewResponseController(s.w)
	_ = control.SetWriteDeadline(time.Now().Add(pieceWait)) // Only connections have deadlines.
	if err := json.NewEncoder(s.w).Encode(p); err != nil {
		return err
	}
	if len(data) == 0 {
		return control.Flush()
	}
	_, err := s.w.Write(data)
	return err
}
