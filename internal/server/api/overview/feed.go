package overview

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// A version is reused for a multiple of the time that it took to build, within these bounds. Hosts are observed all the
// time, so there is no cheaper way to learn that nothing has changed.
const (
	minReuse = 500 * time.Millisecond
	maxReuse = 3 * time.Second

	reuseWhileBusy = 10  // the multiple if the record has changed
	reuseWhileIdle = 100 // the multiple otherwise
)

// maxRemoved limits how many removed addresses are remembered. Beyond it, all clients get a full overview.
const maxRemoved = 10_000

// Feed builds versions of the overview on demand, and does nothing while no client asks. It is safe for concurrent use.
type Feed struct {
	build func() *wire.Overview

	mu      sync.Mutex
	current *Version
	index   uint64 // of the record when current was built
	builtAt time.Time
	took    time.Duration
}

// NewFeed returns a feed of the full overviews that build returns.
func NewFeed(build func() *wire.Overview) *Feed {
	return &Feed{build: build, current: &Version{series: newSeries(), full: &wire.Overview{}}}
}

func newSeries() string { return rand.Text()[:10] + "-" }

// Current returns a recent version, given the record's index and the client's cursor. A client without a cursor gets a
// version that includes the index, so that it sees its own writes.
func (f *Feed) Current(index uint64, cursor string) *Version {
	f.mu.Lock()
	defer f.mu.Unlock()
	reuse := min(max(f.took*reuseWhileIdle, minReuse), maxReuse)
	switch {
	case index > f.index && cursor == "":
		reuse = 0
	case index > f.index:
		reuse = min(max(f.took*reuseWhileBusy, minReuse), maxReuse)
	}
	if begun := time.Now(); begun.Sub(f.builtAt) >= reuse {
		f.current = f.current.next(f.build())
		f.index, f.builtAt, f.took = index, time.Now(), time.Since(begun)
	}
	return f.current
}

// Version is an immutable overview that knows in which version each of its rows last changed.
type Version struct {
	series           string // cursors of another series, such as another member's, aren't comparable
	number           uint64
	full             *wire.Overview
	hosts, instances []uint64          // for each row of full, the version in which it last changed
	removed          map[string]uint64 // by address, the version in which it disappeared
}

// Alone returns a version that belongs to no feed. Its cursor follows from its content, so a client gets all of it if
// anything has changed, and otherwise no rows.
func Alone(full *wire.Overview) *Version {
	content := sha256.New()
	_ = json.NewEncoder(content).Encode(full) // It is about to be sent as JSON.
	return (&Version{series: fmt.Sprintf("%.8x-", content.Sum(nil)), full: &wire.Overview{}}).next(full)
}

// Cursor identifies the version.
func (v *Version) Cursor() string { return v.series + strconv.FormatUint(v.number, 10) }

// Rows returns the number of hosts and instances.
func (v *Version) Rows() int { return len(v.hosts) + len(v.instances) }

// next returns the version that follows v, or v itself if nothing differs.
func (v *Version) next(full *wire.Overview) *Version {
	if reflect.DeepEqual(v.full, full) {
		return v
	}
	n := &Version{series: v.series, number: v.number + 1, full: full, removed: map[string]uint64{}}
	maps.Copy(n.removed, v.removed)
	n.hosts = compareRows(n, v.full.Hosts, v.hosts, full.Hosts, func(h *wire.Host) string { return h.Address })
	n.instances = compareRows(n, v.full.Instances, v.instances, full.Instances,
		func(in *wire.InstanceRow) string { return in.Address })
	if len(n.removed) > maxRemoved {
		n.series, n.removed = newSeries(), nil
	}
	return n
}

// compareRows returns the version in which each of rows last changed, and updates next.removed.
func compareRows[T any](next *Version, old []T, oldChanged []uint64, rows []T, address func(*T) string) []uint64 {
	positions := make(map[string]int, len(old))
	for i := range old {
		positions[address(&old[i])] = i
	}
	changed := make([]uint64, len(rows))
	for i := range rows {
		key := address(&rows[i])
		changed[i] = next.number
		if at, ok := positions[key]; ok && reflect.DeepEqual(&old[at], &rows[i]) {
			changed[i] = oldChanged[at]
		}
		delete(positions, key)
		delete(next.removed, key)
	}
	for key := range positions {
		next.removed[key] = next.number
	}
	return changed
}

// Since returns the changes after the version that cursor identifies, or everything if the cursor is unknown.
func (v *Version) Since(cursor string) *wire.Overview {
	out := *v.full
	out.Cursor, out.Now, out.Removed = v.Cursor(), time.Now().UTC(), []string{}
	digits, ours := strings.CutPrefix(cursor, v.series)
	seen, err := strconv.ParseUint(digits, 10, 64)
	out.Full = !ours || err != nil || seen > v.number
	if out.Full {
		return &out
	}
	out.Hosts, out.Instances = rowsAfter(seen, out.Hosts, v.hosts), rowsAfter(seen, out.Instances, v.instances)
	for address, number := range v.removed {
		if number > seen {
			out.Removed = append(out.Removed, address)
		}
	}
	slices.Sort(out.Removed)
	return &out
}

func rowsAfter[T any](seen uint64, rows []T, changed []uint64) []T {
	out := []T{}
	for i := range rows {
		if changed[i] > seen {
			out = append(out, rows[i])
		}
	}
	return out
}
