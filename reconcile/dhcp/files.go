package dhcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
)

// Record announces changes of the record on any member.
type Record interface {
	// Changes returns a channel that is closed when the state changes.
	Changes() <-chan struct{}
}

const (
	settleTime    = 500 * time.Millisecond // between two rounds, so that a burst of changes costs only a few
	retryInterval = time.Minute            // between two rounds at most
)

// Follow calls round now and after changes of the record, until ctx ends. It reports the first error of each series of
// failed rounds.
func Follow(ctx context.Context, rec Record, round func() error, report func(error)) {
	for failing := false; ; {
		changes := rec.Changes()
		task.Begin(ctx)
		err := round()
		task.Report(ctx, err)
		if err != nil && !failing && ctx.Err() == nil {
			report(err)
		}
		failing = err != nil
		if loop.Sleep(ctx, settleTime) != nil {
			return
		}
		select {
		case <-changes:
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return
		}
	}
}

// WriteFiles makes the folder dhcp in the record's folder hold the [Files] of st. Each is replaced at once, and only if
// it differs. Files without novaplan's header are never deleted.
func WriteFiles(recordDir string, st state.State) error {
	if st.Desired == nil { // A new member knows nothing yet.
		return nil
	}
	dir, files := filepath.Join(recordDir, "dhcp"), Files(st)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		if len(files) == 0 {
			return nil
		}
		if err = os.Mkdir(dir, 0o755); err == nil {
			err = os.Chmod(dir, 0o755) // dnsmasq runs as another user, whatever the umask.
		}
	}
	if err != nil {
		return fmt.Errorf("files for dnsmasq: %w", err)
	}
	for name, content := range files {
		if old, _ := os.ReadFile(filepath.Join(dir, name)); !bytes.Equal(old, content) {
			err = errors.Join(err, durable.WriteFileWith(filepath.Join(dir, name), content, installReadable))
		}
	}
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); files[e.Name()] == nil && filepath.Ext(path) == ".conf" {
			if old, _ := os.ReadFile(path); bytes.HasPrefix(old, []byte(header)) {
				err = errors.Join(err, os.Remove(path))
			}
		}
	}
	if err != nil {
		return fmt.Errorf("files for dnsmasq: %w", err)
	}
	return nil
}

func installReadable(f *os.File, path string) error {
	if err := f.Chmod(0o644); err != nil {
		return err
	}
	return durable.Install(f, path)
}
