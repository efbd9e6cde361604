package backup

import (
	"context"
	"errors"
	"io"
	"path"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// InPool returns the store of a pool that is active on a host, or of a subfolder of one.
func InPool(h disk.Host, pool hypervisor.Pool) Store { return poolStore{h, pool} }

type poolStore struct {
	host disk.Host
	pool hypervisor.Pool
}

func (s poolStore) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	spec := hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: 1, Unique: true}
	if _, err := s.host.CreateVolume(ctx, s.pool, spec); err != nil {
		return err
	}
	return pipe(write, func(r io.Reader) error {
		return s.host.UploadVolume(ctx, s.pool, name, r, hypervisor.UntilEOF, nil)
	})
}

func (s poolStore) Get(ctx context.Context, name string, w io.Writer) error {
	return missingIfNotFound(name, s.host.DownloadVolume(ctx, s.pool, name, w, nil))
}

func (s poolStore) Resume(ctx context.Context, name string, _ int64, write func(int64, io.Writer) error) error {
	return putAnew(ctx, s, name, write)
}

func (s poolStore) Open(ctx context.Context, name string) (Ranges, error) {
	return openByStat(ctx, s, name, func(ctx context.Context, offset, length int64, w io.Writer) error {
		return missingIfNotFound(name, s.host.DownloadRange(ctx, s.pool, name, offset, length, w))
	})
}

func missingIfNotFound(name string, err error) error {
	if errors.Is(err, hypervisor.ErrNotFound) {
		return missing(name)
	}
	return err
}

func (s poolStore) List(ctx context.Context) (map[string]int64, error) {
	volumes, err := s.host.SelectVolumes(ctx, s.pool, func(name string) bool { return strings.HasPrefix(name, prefix) })
	sizes := map[string]int64{}
	for _, v := range volumes {
		if v.Format != hypervisor.SubfolderFormat {
			sizes[v.Name] = v.FileBytes
		} else if hypervisor.IsSubfolder(v.Name) {
			sub := InPool(s.host, hypervisor.Pool{Path: path.Join(s.pool.Path, v.Name), Shared: s.pool.Shared})
			if err := listSubfolder(ctx, sub, v.Name, sizes); err != nil {
				return nil, err
			}
		}
	}
	return sizes, err
}

func (s poolStore) Stat(ctx context.Context, names []string) (map[string]File, error) {
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = path.Join(s.pool.Path, name)
	}
	infos, err := s.host.StatFiles(ctx, paths)
	if err == nil && len(infos) == 0 { // After a reboot, the pool may have to be started to mount its storage.
		if _, err = s.host.EnsurePool(ctx, s.pool); err == nil {
			infos, err = s.host.StatFiles(ctx, paths)
		}
	}
	files := make(map[string]File, len(infos))
	for at, info := range infos {
		files[path.Base(at)] = File{info.Bytes, time.Unix(0, info.Modified)}
	}
	return files, err
}

func (poolStore) ChecksUploads(context.Context) bool { return false }

func (s poolStore) Delete(ctx context.Context, name string) error {
	return disk.Delete(ctx, s.host, s.pool, name)
}
