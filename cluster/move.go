package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/novaplan/novaplan/internal/durable"
)

// movedMarker is the content of the file "moved", which names the servers that the record was moved to.
type movedMarker struct {
	Endpoint string    `json:"endpoint"`
	At       time.Time `json:"at"`
}

func (f folder) movedPath() string { return f.path("moved") }

// MovedTo reports whether the record in dir was moved to servers, and their endpoint. ReadOnly still returns the record
// as of the move.
func MovedTo(dir string) (endpoint string, ok bool) {
	if info, err := os.Stat(folder(dir).movedPath()); err != nil || info.IsDir() {
		return "", false
	}
	data, _ := os.ReadFile(folder(dir).movedPath()) // An unreadable marker counts as a damaged one.
	var m movedMarker
	if err := json.Unmarshal(data, &m); err != nil {
		m.Endpoint = "an unknown address" // even a damaged marker means that the folder must not be used
	}
	return m.Endpoint, true
}

// markMoved makes Open refuse the folder with a *MovedError. Removing the file "moved" undoes that.
func (f folder) markMoved(endpoint string, now time.Time) error {
	data, err := json.Marshal(movedMarker{Endpoint: endpoint, At: now.UTC()})
	if err != nil {
		return err
	}
	if err := durable.WriteFile(f.movedPath(), append(data, '\n')); err != nil {
		return f.explainWriteError(err)
	}
	return nil
}

// Move stops the node with a *MovedError, saves the record to w, calls finish and marks the folder as moved.
//
// finish must make the archive durable under its final name. If it fails, the folder is not marked and can be opened
// again. After ErrMoveNotMarked both the archive and the folder are usable, so the caller must remove the archive, or
// there would be two records.
func (n *Node) Move(ctx context.Context, endpoint string, w io.Writer, finish func() error) (ArchiveInfo, error) {
	if n.member != nil {
		return ArchiveInfo{}, ErrWrongOwner
	}
	if err := n.Err(); err != nil {
		return ArchiveInfo{}, err
	}
	n.stop(&MovedError{Dir: string(n.dir), Endpoint: endpoint})
	<-n.raftStopped // all acknowledged entries are applied, and no more will be
	info, err := n.save(ctx, w, ArchiveInfo{Moved: true})
	if err == nil {
		err = finish()
	}
	if err != nil {
		return ArchiveInfo{}, err
	}
	if err := n.dir.markMoved(endpoint, n.opts.Now()); err != nil {
		_ = os.Remove(n.dir.movedPath()) // the marker may exist without being durable
		return ArchiveInfo{}, fmt.Errorf("%w: %w", ErrMoveNotMarked, err)
	}
	return info, nil
}
