package api

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

// Write waits maxNoteWait for its note. During an election, or when the noted action makes the leader step down, the
// note is retried in the background after Write has returned.
const (
	maxNoteWait    = 2 * time.Second
	noteRetryPause = 100 * time.Millisecond
	attemptTimeout = 30 * time.Second // limit for one attempt, after which the current leader is tried
)

// A note is only logged, not queued, if so many of its stack wait. Background notes get less room, so that failed
// logins can't crowd out an admin's actions.
const (
	maxQueuedNotes     = 256
	maxBackgroundNotes = 16
)

// noteWriter queues notes and writes them to the history in order, also across elections. It is safe for concurrent
// use.
type noteWriter struct {
	log    *slog.Logger
	commit func(context.Context, *state.Note) error

	mu      sync.Mutex
	queue   []*queuedNote
	idle    chan struct{} // closed when the queue becomes empty; nil while it is empty
	closing chan struct{} // closed when Close stops waiting for a leader
	closed  sync.Once
}

// queuedNote is a note that waits to be written.
type queuedNote struct {
	state.Note
	at      time.Time
	written chan struct{} // closed when the note is written or abandoned
}

// newNoteWriter returns a writer that logs each note and stores it with commit. It calls commit again after a timeout
// and after an error that means that there is no leader at the moment.
func newNoteWriter(log *slog.Logger, commit func(context.Context, *state.Note) error) *noteWriter {
	return &noteWriter{log: log, commit: commit, closing: make(chan struct{})}
}

// Write queues a note and waits up to maxNoteWait until it is written.
func (w *noteWriter) Write(n state.Note) {
	select {
	case <-w.enqueue(n, maxQueuedNotes):
	case <-time.After(maxNoteWait):
	}
}

// WriteBackground queues a note of low priority and returns at once.
func (w *noteWriter) WriteBackground(n state.Note) { w.enqueue(n, maxBackgroundNotes) }

// enqueue logs a note and queues it, unless the queue has reached the limit. The returned channel is closed when the
// note is written or abandoned.
func (w *noteWriter) enqueue(n state.Note, limit int) (written <-chan struct{}) {
	w.log.Info(n.Message, "kind", n.Kind, "address", string(n.Address), "by", n.By, "from", n.From,
		"request", n.Request)
	next := &queuedNote{Note: n, at: time.Now(), written: make(chan struct{})}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, waiting := range w.queue {
		if waiting.Tenant == n.Tenant {
			limit--
		}
	}
	if limit <= 0 {
		w.log.Warn("not written into the history: too many notes wait", "kind", n.Kind, "request", n.Request)
		close(next.written)
		return next.written
	}
	w.queue = append(w.queue, next)
	if w.idle == nil {
		w.idle = make(chan struct{})
		go w.drainQueue()
	}
	return next.written
}

// peek returns the oldest note. If the queue is empty it marks the writer as idle and returns nil.
func (w *noteWriter) peek() *queuedNote {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.queue) == 0 {
		close(w.idle)
		w.idle = nil
		return nil
	}
	return w.queue[0]
}

// pop removes the oldest note and wakes the caller that waits for it.
func (w *noteWriter) pop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.queue[0].written)
	w.queue = w.queue[1:]
}

// drainQueue writes notes until the queue is empty.
func (w *noteWriter) drainQueue() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-w.closing:
			cancel()
		case <-ctx.Done():
		}
	}()
	for n := w.peek(); n != nil; n = w.peek() {
		w.commitWithRetry(ctx, n)
		w.pop()
	}
}

// Close waits until the queued notes are written or ctx ends. The remaining notes are then only in the log.
func (w *noteWriter) Close(ctx context.Context) {
	w.mu.Lock()
	idle := w.idle
	w.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-ctx.Done():
		w.closed.Do(func() { close(w.closing) })
		<-idle
	}
}

// commitWithRetry tries until the note is committed or ctx ends. If a response is lost, the note may be written twice.
// A delayed note gets its original time appended.
func (w *noteWriter) commitWithRetry(ctx context.Context, n *queuedNote) {
	for {
		line := n.Note
		if time.Since(n.at) > maxNoteWait {
			line.Message += ", at " + n.at.UTC().Format(time.RFC3339)
		}
		try, done := context.WithTimeout(ctx, attemptTimeout)
		err := w.commit(try, &line)
		late := try.Err() != nil
		done()
		if err == nil {
			return
		}
		code := problem.AsError(err).Code
		if ctx.Err() != nil || !late && code != wire.CodeNoLeader && code != wire.CodeUnavailable {
			w.log.Warn("not written into the history", "error", err, "request", n.Request)
			return
		}
		_ = loop.Sleep(ctx, noteRetryPause)
	}
}
