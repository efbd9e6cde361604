package sim

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// EmptyDisk is the allocated size of an empty qcow2 file from QEMU, in bytes.
const EmptyDisk = 196 << 10

// pool is a folder of disks: a host's own, or one that all hosts share.
type pool struct {
	poolState
	host    string // "" when shared
	path    string
	volumes map[string]*volume
	used    int64 // sum of Allocated
	vouched bool  // see VouchPool
	change  groupChange

	unlinked map[string]*volume // see World.DeleteFiles; it isn't journalled

	parent     *pool   // of a subfolder
	subfolders []*pool // also those that have been removed
}

// poolState is the journalled state of a pool, other than its volumes.
type poolState struct {
	Full bool `json:"full,omitempty"`
	Idle bool `json:"idle,omitempty"` // the local pool is inactive
	// Covers is set in a shared pool that is mounted over the local ones of its path; see World.ShareFolder.
	Covers bool `json:"covers,omitempty"`
	// OldCopy is set in a local pool that stands in for an unmounted share; see World.LeaveOldCopy.
	OldCopy bool `json:"old_copy,omitempty"`
	Hung    bool `json:"hung,omitempty"` // see World.SetCephHung
	Made    bool `json:"made,omitempty"` // the subfolder exists
}

// volume is one file.
type volume struct {
	Format        string    `json:"format"`
	Bytes         int64     `json:"bytes"`
	Allocated     int64     `json:"allocated"`
	BackingPath   string    `json:"backing_path,omitempty"`
	BackingFormat string    `json:"backing_format,omitempty"`
	Content       []byte    `json:"content,omitempty"`    // deflated; zeros follow it up to Size
	Size          int64     `json:"size,omitempty"`       // of the uploaded content
	Incomplete    bool      `json:"incomplete,omitempty"` // an upload did not finish, or not yet
	Booted        bool      `json:"booted,omitempty"`     // a guest has written to it
	Written       writeMark `json:"written,omitzero"`
	Marks         string    `json:"marks,omitempty"` // of backups, separated by spaces

	Data  []uint32          `json:"data,omitempty"`  // see layer; only setData changes it
	Dirty map[string]uint32 `json:"dirty,omitempty"` // bitmaps of the blocks written since each of Marks

	Payload *payload `json:"payload,omitempty"` // of a qcow2 file

	Modified int64 `json:"modified,omitempty"` // see touch

	// These fields are set only in Ceph pools and volume groups. Hosts don't tell the Allocated of such a volume.
	Type   spec.PoolType `json:"type,omitempty"`
	Born   int64         `json:"born,omitempty"`   // its first Modified
	Parent string        `json:"parent,omitempty"` // the name of the volume that can't be deleted before this one
	Reborn bool          `json:"reborn,omitempty"` // its shared group has had a volume of that name before

	noise int64 // the bytes that its blocks add to the file; see Options.BlockBytes
}

func (v *volume) describe(p *pool, name string) hypervisor.Volume {
	allocated := v.Allocated
	if v.isDevice() {
		allocated = v.Bytes
	}
	return hypervisor.Volume{
		Name: name, Path: strings.TrimSuffix(p.path, "/") + "/" + name, Format: v.Format,
		Bytes: v.Bytes, Allocated: allocated, FileBytes: v.fileBytes(), BackingPath: v.BackingPath,
	}
}

// pool returns the host's local pool at a path, and creates it if necessary.
func (h *host) pool(at string) *pool {
	p := h.pools[at]
	if p == nil {
		p = &pool{host: h.name, path: at, volumes: map[string]*volume{}}
		h.pools[at] = p
		p.linkSubfolder(h.pool)
	}
	return p
}

// sharedPool returns the pool that hosts share at a path.
func (w *World) sharedPool(at string) *pool {
	p := w.shared[at]
	if p == nil {
		p = &pool{path: at, volumes: map[string]*volume{}}
		w.shared[at] = p
		p.linkSubfolder(w.sharedPool)
	}
	return p
}

// findPool returns a pool as the host sees it. A shared pool exists unless it was unmounted; a local one exists after
// EnsurePool.
func (w *World) findPool(h *host, want hypervisor.Pool) (*pool, error) {
	if parent, ok := want.Parent(); ok {
		return w.findSubfolder(h, want, parent)
	}
	at := h.resolve(want.Path)
	if p := w.shared[at]; p != nil && p.Covers {
		want.Shared = true
	}
	if err := h.reachPool(at); err != nil {
		return nil, err
	}
	switch {
	case spec.PoolTypeAt(at) != spec.PoolDir:
		return w.findRawPool(h, at, want.Shared)
	case !path.IsAbs(at):
		return nil, fmt.Errorf("pool %q: %w: not an absolute path", want.Path, hypervisor.ErrRefused)
	case !want.Shared && h.pools[at] == nil:
		return nil, fmt.Errorf("pool %s: %w", at, hypervisor.ErrNotFound)
	case !want.Shared:
		return h.pools[at], h.pools[at].activate()
	case h.pools[at] != nil && h.pools[at].OldCopy:
		return h.pools[at], nil
	case slices.Contains(h.Unmounted, at):
		return nil, fmt.Errorf("pool %s: %w: not mounted", at, hypervisor.ErrNotFound)
	}
	return w.sharedPool(at), nil
}

func (w *World) capacity(h *host, p *pool) int64 {
	if p.host == "" {
		return w.opts.SharedPoolBytes
	}
	return h.target.DiskMiB << 20
}

// freeBytes returns how much can still be written to the pool's volumes.
func (w *World) freeBytes(h *host, p *pool) int64 {
	if p.kind() == spec.PoolLogical {
		return w.capacity(h, p)
	}
	return w.availableBytes(h, p)
}

// setAllocated changes the allocated size of a volume.
func (p *pool) setAllocated(v *volume, allocated int64) {
	p.used += allocated - v.Allocated
	v.Allocated = allocated
}

// EnsurePool makes a local pool; a shared one must be mounted.
func (c *conn) EnsurePool(ctx context.Context, want hypervisor.Pool) (hypervisor.PoolInfo, error) {
	login := c.logIn(ctx, want)
	return call(ctx, c, "EnsurePool", func(t *txn) (hypervisor.PoolInfo, error) {
		if err := t.defineSecret(c.host, want, login); err != nil {
			return hypervisor.PoolInfo{}, fmt.Errorf("pool %s: %w", want.Path, err)
		}
		return c.host.ensurePool(t, want)
	})
}

func (h *host) ensurePool(t *txn, want hypervisor.Pool) (hypervisor.PoolInfo, error) {
	if parent, ok := want.Parent(); ok {
		want = parent
	}
	if err := h.reachPool(h.resolve(want.Path)); err != nil {
		return hypervisor.PoolInfo{}, err
	}
	if at := h.resolve(want.Path); !want.Shared && path.IsAbs(at) && h.pools[at] == nil {
		t.logPool(h.pool(at))
	}
	p, err := t.w.findPool(h, want)
	if err != nil {
		return hypervisor.PoolInfo{}, err
	}
	return hypervisor.PoolInfo{Capacity: t.w.capacity(h, p), Available: t.w.availableBytes(h, p)}, nil
}

// ListVolumes returns the pool's volumes in order of name.
func (c *conn) ListVolumes(ctx context.Context, want hypervisor.Pool) ([]hypervisor.Volume, error) {
	return call(ctx, c, "ListVolumes", func(t *txn) ([]hypervisor.Volume, error) {
		p, err := t.w.findPool(c.host, want)
		if err != nil {
			return nil, err
		}
		return t.w.listAs(c.host, want, p), nil
	})
}

// SelectVolumes implements hypervisor.Storage.
func (c *conn) SelectVolumes(
	ctx context.Context, want hypervisor.Pool, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	volumes, err := c.ListVolumes(ctx, want)
	return keepSelected(volumes, describe), err
}

// keepSelected leaves only the name and path of the volumes that aren't selected.
func keepSelected(volumes []hypervisor.Volume, describe hypervisor.Selection) []hypervisor.Volume {
	for i := range volumes {
		if v := &volumes[i]; !describe(v.Name) {
			*v = hypervisor.Volume{Name: v.Name, Path: v.Path}
		}
	}
	return volumes
}

func (p *pool) list() []hypervisor.Volume {
	list := make([]hypervisor.Volume, 0, len(p.volumes))
	for name, v := range p.volumes {
		list = append(list, v.describe(p, name))
	}
	slices.SortFunc(list, func(a, b hypervisor.Volume) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// GetVolume returns one volume.
func (c *conn) GetVolume(ctx context.Context, want hypervisor.Pool, name string) (hypervisor.Volume, error) {
	return call(ctx, c, "GetVolume", func(t *txn) (hypervisor.Volume, error) {
		f, err := t.w.findVolume(c.host, want, name)
		if err != nil {
			return hypervisor.Volume{}, err
		}
		return f.describeAs(want, name), nil
	})
}

func (w *World) findVolume(h *host, want hypervisor.Pool, name string) (file, error) {
	p, err := w.findPool(h, want)
	if err != nil {
		return file{}, err
	}
	f, at := file{p.volumes[name], p, name}, path.Join(p.path, name)
	if h.Links[at] != "" {
		f = w.findFile(h, at)
	}
	if f.volume == nil {
		return file{}, fmt.Errorf("volume %s: %w", at, hypervisor.ErrNotFound)
	}
	return f, nil
}

// CreateVolume creates a volume. A clone in Ceph is grown by a second call, which a lost answer prevents.
func (c *conn) CreateVolume(
	ctx context.Context, want hypervisor.Pool, spec hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
	v, err := c.createVolume(ctx, want, spec)
	if err != nil || v.Bytes >= spec.Bytes {
		return v, err
	}
	if err := c.withoutFaults().ResizeVolume(ctx, want, spec.Name, spec.Bytes); err != nil {
		return hypervisor.Volume{}, c.unknownOutcome("CreateVolume", err.Error())
	}
	v.Bytes, v.Allocated, v.FileBytes = spec.Bytes, spec.Bytes, spec.Bytes
	return v, nil
}

func (c *conn) createVolume(
	ctx context.Context, want hypervisor.Pool, spec hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
	return call(ctx, c, "CreateVolume", func(t *txn) (hypervisor.Volume, error) {
		p, err := t.poolToCreateIn(c.host, want)
		if err != nil {
			return hypervisor.Volume{}, err
		}
		v, err := t.newVolume(c.host, p, spec)
		if err != nil {
			return hypervisor.Volume{}, fmt.Errorf("volume %s: %w", path.Join(p.path, spec.Name), err)
		}
		p.volumes[spec.Name] = v
		p.used += v.Allocated
		f := file{v, p, spec.Name}
		t.setData(f, f.layer())
		return f.describeAs(want, spec.Name), nil
	})
}

func (t *txn) newVolume(h *host, p *pool, spec hypervisor.VolumeSpec) (*volume, error) {
	v := &volume{
		Format: spec.Format, Bytes: spec.Bytes, BackingPath: spec.BackingPath, BackingFormat: spec.BackingFormat,
	}
	switch {
	case spec.Name == "" || spec.Name == "." || spec.Name == ".." || strings.ContainsAny(spec.Name, "/\x00"):
		return nil, fmt.Errorf("%w: bad name %q", hypervisor.ErrRefused, spec.Name)
	case spec.Bytes < 0:
		return nil, fmt.Errorf("%w: negative size", hypervisor.ErrRefused)
	case p.volumes[spec.Name] != nil:
		return nil, hypervisor.ErrExists
	case !p.kind().Traits().Files:
		return t.newDevice(h, p, spec)
	case spec.Format == "qcow2":
		v.Allocated = EmptyDisk
	case spec.Format != "raw":
		return nil, fmt.Errorf("%w: unknown format %q", hypervisor.ErrRefused, spec.Format)
	case spec.BackingPath != "":
		return nil, fmt.Errorf("%w: raw volumes have no backing file", hypervisor.ErrRefused)
	}
	if spec.BackingPath != "" {
		if _, backing := t.w.findDisk(h, spec.BackingPath); backing == nil {
			return nil, fmt.Errorf("%w: no backing file %s", hypervisor.ErrRefused, spec.BackingPath)
		}
		if spec.BackingFormat == "" {
			return nil, fmt.Errorf("%w: no format of the backing file", hypervisor.ErrRefused)
		}
	}
	if free := t.w.freeBytes(h, p); free == 0 || v.Allocated > free {
		return nil, hypervisor.ErrNoSpace
	}
	return v, nil
}

// ResizeVolume grows a volume that no running domain writes.
func (c *conn) ResizeVolume(ctx context.Context, want hypervisor.Pool, name string, bytes int64) error {
	_, err := call(ctx, c, "ResizeVolume", func(t *txn) (none, error) {
		f, err := t.w.findVolume(c.host, want, name)
		if err != nil {
			return none{}, err
		}
		if f.Type == spec.PoolLogical {
			return none{}, f.requireExtents(bytes)
		}
		if bytes < f.Bytes {
			return none{}, fmt.Errorf("volume %s: %w: can't shrink from %d to %d bytes",
				name, hypervisor.ErrRefused, f.Bytes, bytes)
		}
		if user, ok := t.w.guests.locks[f.lock()]; ok && !f.isDevice() {
			return none{}, fmt.Errorf("volume %s: %w: in use by domain %s on %s",
				name, hypervisor.ErrRefused, user.uuid, user.host)
		}
		t.resize(f, bytes)
		return none{}, nil
	})
	return err
}

// resize changes the virtual size of a file.
func (t *txn) resize(f file, bytes int64) {
	f.Bytes = bytes
	if f.Format == "qcow2" && (f.Size == headSize || f.Data != nil) {
		f.Content, f.Size = nil, 0 // The uploaded header has the old size.
	}
	t.setData(f, f.layer())
}

// DeleteVolume removes the file even if a running domain uses it, as libvirt does. Of a link, it removes only the link.
func (c *conn) DeleteVolume(ctx context.Context, want hypervisor.Pool, name string) error {
	_, err := call(ctx, c, "DeleteVolume", func(t *txn) (none, error) {
		if hypervisor.IsSubfolder(name) {
			return none{}, t.removeSubfolder(c.host, want, name)
		}
		if c.host.fencedFiles[path.Join(want.Path, name)].After(t.sent) {
			return none{}, fmt.Errorf("pool %s: %w", want.Path, hypervisor.ErrNotFound)
		}
		f, err := t.w.findVolume(c.host, want, name)
		if err != nil {
			return none{}, err
		}
		if link := path.Join(c.host.resolve(want.Path), name); c.host.Links[link] != "" {
			delete(c.host.Links, link)
			t.logHost(c.host)
			return none{}, nil
		}
		if f.isDevice() {
			if err := t.releaseDevice(c.host, f); err != nil {
				return none{}, err
			}
		}
		at := f.lock()
		user, _ := t.w.writerOf(f)
		t.addDeletion(Deletion{At: t.now, By: c.name, Host: at.host, Path: at.path, Bytes: f.Bytes, UsedBy: user.uuid})
		f.pool.setAllocated(f.volume, 0)
		delete(f.pool.volumes, name)
		t.logVolume(f.pool, name)
		return none{}, nil
	})
	return err
}
