package backup

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

// No context ends a system call on a network mount that hangs. A backup would then hold its guest for as long as the
// mount does. So each call of a folder runs in a goroutine of its own, which can be left behind.

const (
	// lookupPatience is how long a folder may take to find or open files. A NAS may have to wake its disks.
	lookupPatience = time.Minute
	// dataPatience is how long it may take for one read, write, flush, deletion or listing.
	dataPatience = 15 * time.Minute
	// parting is how long a call may still take once its context has ended.
	parting = time.Second
)

// overdue has the folders with a call that has outlasted its patience, each with a channel that is closed when the call
// returns. Each such call keeps a thread of the process, so these folders get no more until then.
var overdue sync.Map

// await makes a call of the folder. After an error the call may still be running, so it must use nothing that its
// caller uses then.
func (s folderStore) await(ctx context.Context, patience time.Duration, call func() error) error {
	if _, hangs := overdue.Load(s); hangs {
		return s.hangError()
	}
	done, timeout := make(chan error, 1), time.NewTimer(patience)
	defer timeout.Stop()
	go func() { done <- call() }()
	select {
	case err := <-done:
		return err
	case <-timeout.C:
		returned := make(chan struct{})
		overdue.Store(s, returned)
		go func() {
			<-done
			overdue.CompareAndDelete(s, returned)
			close(returned)
		}()
		return s.hangError()
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(parting):
		return ctx.Err()
	}
}

// cleanUp is await for a call that frees something. While the folder hangs, the call is made once it is back.
func (s folderStore) cleanUp(ctx context.Context, call func() error) {
	returned, hangs := overdue.Load(s)
	if !hangs {
		_ = s.await(ctx, dataPatience, call)
		return
	}
	go func() {
		<-returned.(chan struct{})
		_ = call()
	}()
}

func (s folderStore) hangError() error {
	return fmt.Errorf("the folder %s doesn't answer: check the controller's mounts", string(s))
}

// awaitedFile reads and writes a file of a folder through await, and through a buffer that a call which was left behind
// can keep. It must not be used after an error.
type awaitedFile struct {
	ctx    context.Context
	folder folderStore
	file   io.ReadWriter
	buffer []byte
}

func (f *awaitedFile) Write(p []byte) (int, error) {
	f.buffer = append(f.buffer[:0], p...)
	return f.transfer(f.file.Write, f.buffer)
}

func (f *awaitedFile) Read(p []byte) (int, error) {
	if cap(f.buffer) < len(p) {
		f.buffer = make([]byte, len(p))
	}
	n, err := f.transfer(f.file.Read, f.buffer[:len(p)])
	return copy(p, f.buffer[:n]), err
}

func (f *awaitedFile) transfer(call func([]byte) (int, error), p []byte) (int, error) {
	if err := f.ctx.Err(); err != nil {
		return 0, err
	}
	var n int
	err := f.folder.await(f.ctx, dataPatience, func() (err error) {
		n, err = call(p)
		return err
	})
	if err != nil {
		f.buffer = nil
		return 0, err
	}
	return n, nil
}
