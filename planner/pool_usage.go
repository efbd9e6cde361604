package planner

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// PoolUsage says what fills a pool on one host, or a shared pool.
type PoolUsage struct {
	Name       string
	Pool       state.Pool
	Host       spec.Address // that was asked
	Size, Free int64        // bytes
	Shares     []PoolShare  // the largest first
	Problem    string       // why the pool couldn't be read
}

// PoolShare is the room that one thing takes in a pool.
type PoolShare struct {
	Kind  string       // guest, volume, snapshot, backup, replica, trash, image or other
	Of    spec.Address // "" for images and other files
	Bytes int64
}

// PoolLedger knows to what the files in pools belong.
type PoolLedger struct {
	files   map[string]PoolShare   // by HostedDisk.Key
	backups map[string][]PoolShare // by PoolKey; they are in subfolders, so their sizes are the recorded ones
}

// NewPoolLedger reads the record once, for any number of pools.
func NewPoolLedger(st state.State) PoolLedger {
	l := PoolLedger{files: map[string]PoolShare{}, backups: map[string][]PoolShare{}}
	for _, t := range st.Trash.All() {
		for _, d := range t.Files() {
			l.files[state.HostedDisk{Host: t.Host, Pool: t.PoolOf(d), Disk: d}.Key()] = PoolShare{Kind: "trash", Of: t.Instance}
		}
	}
	for key, a := range st.FileHolders() {
		l.files[key] = PoolShare{Kind: strings.Replace(a.Kind(), "instance", "guest", 1), Of: a}
	}
	for _, r := range st.Replicas.All() {
		for _, f := range r.Copy.Files() {
			key := state.HostedDisk{Host: f.Host, Pool: f.Pool, Disk: state.Disk{Path: f.Path}}.Key()
			l.files[key] = PoolShare{Kind: "replica", Of: r.Instance}
		}
	}
	for _, b := range st.Backups.All() {
		if key := state.PoolKey(b.Store.Host, b.Store.Pool); b.Store.InPool() {
			l.backups[key] = append(l.backups[key], PoolShare{Kind: "backup", Of: b.Instance, Bytes: b.StoredBytes()})
		}
	}
	return l
}

// Divide sets the shares of a pool from the bytes that each file takes, by its path. What it can't name is the share
// "other", which includes the rest of the pool's file system.
func (l PoolLedger) Divide(u *PoolUsage, files map[string]int64) {
	sums, rest := map[PoolShare]int64{}, u.Size-u.Free
	add := func(s PoolShare, bytes int64) {
		sums[PoolShare{Kind: s.Kind, Of: s.Of}] += bytes
		rest -= bytes
	}
	for file, bytes := range files {
		if s, ok := l.files[state.HostedDisk{Host: u.Host, Pool: u.Pool, Disk: state.Disk{Path: file}}.Key()]; ok {
			add(s, bytes)
		} else if strings.HasPrefix(path.Base(file), "np-image-") {
			add(PoolShare{Kind: "image"}, bytes)
		}
	}
	for _, s := range l.backups[state.PoolKey(u.Host, u.Pool)] {
		add(s, s.Bytes)
	}
	if rest > 0 {
		add(PoolShare{Kind: "other"}, rest)
	}
	u.Shares = slices.SortedFunc(maps.Keys(sums), func(a, b PoolShare) int {
		return cmp.Or(cmp.Compare(sums[b], sums[a]), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Of, b.Of))
	})
	for i, s := range u.Shares {
		u.Shares[i].Bytes = sums[s]
	}
}
