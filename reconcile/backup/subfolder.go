package backup

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// SubfolderFor returns the subfolder of a pool for the chain that begins with b, or "" if its guest has no usual UUID.
func SubfolderFor(b *state.Backup) string {
	name := fmt.Sprintf("%s%s-%.8s", prefix, guestOf(b.ID), b.UUID)
	if !hypervisor.IsSubfolder(name) {
		return ""
	}
	return name
}

// idTail is the length of the time and the token at the end of a backup's ID.
const idTail = len("-20060102T150405Z-0123456789")

// guestOf returns the name with which the ID of a backup begins.
func guestOf(id string) string { return id[:max(0, len(id)-idTail)] }

// BySubfolder splits a result of Store.List by subfolder. The top has the name "".
func BySubfolder(files map[string]int64) map[string]map[string]int64 {
	all := map[string]map[string]int64{}
	for file, length := range files {
		dir, name := path.Split(file)
		if dir = strings.TrimSuffix(dir, "/"); dir != "" && !hypervisor.IsSubfolder(dir) {
			continue
		}
		if all[dir] == nil {
			all[dir] = map[string]int64{}
		}
		all[dir][name] = length
	}
	return all
}

// Within returns a subfolder of a folder or a bucket, into which a user has copied backups. For "" that is s.
func Within(s Store, dir string) Store {
	if dir == "" {
		return s
	}
	return subfolderStore{s, dir}
}

type subfolderStore struct {
	Store
	dir string
}

func (s subfolderStore) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	return s.Store.Put(ctx, path.Join(s.dir, name), write)
}

func (s subfolderStore) Get(ctx context.Context, name string, w io.Writer) error {
	return s.Store.Get(ctx, path.Join(s.dir, name), w)
}

func (s subfolderStore) Resume(ctx context.Context, name string, length int64, write func(int64, io.Writer) error) error {
	return s.Store.Resume(ctx, path.Join(s.dir, name), length, write)
}

func (s subfolderStore) Open(ctx context.Context, name string) (Ranges, error) {
	return s.Store.Open(ctx, path.Join(s.dir, name))
}

func (s subfolderStore) List(ctx context.Context) (map[string]int64, error) {
	files, err := s.Store.List(ctx)
	return BySubfolder(files)[s.dir], err
}

func (s subfolderStore) Stat(ctx context.Context, names []string) (map[string]File, error) {
	return statAs(ctx, s.Store, names, func(name string) string { return path.Join(s.dir, name) })
}

func (s subfolderStore) Delete(ctx context.Context, name string) error {
	return s.Store.Delete(ctx, path.Join(s.dir, name))
}

// statAs is Stat for a view of a store, in which the files have other names than they are stored under.
func statAs(ctx context.Context, s Store, names []string, stored func(string) string) (map[string]File, error) {
	wanted := make([]string, len(names))
	for i, name := range names {
		wanted[i] = stored(name)
	}
	found, err := s.Stat(ctx, wanted)
	files := make(map[string]File, len(found))
	for i, name := range names {
		if f, ok := found[wanted[i]]; ok {
			files[name] = f
		}
	}
	return files, err
}
