package libvirt

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

type volumeXML struct {
	XMLName    xml.Name       `xml:"volume"`
	Type       string         `xml:"type,attr,omitempty"`
	Name       string         `xml:"name"`
	Capacity   volumeSize     `xml:"capacity"`
	Allocation volumeSize     `xml:"allocation"`
	Physical   *volumeSize    `xml:"physical"` // the length of the file
	Target     volumeTarget   `xml:"target"`
	Backing    *volumeBacking `xml:"backingStore"`
}

type volumeSize struct {
	Unit  string `xml:"unit,attr"`
	Bytes int64  `xml:",chardata"`
}

type volumeTarget struct {
	Path   string       `xml:"path,omitempty"`
	Format volumeFormat `xml:"format"`
}

// diskFormat returns the format as domain XML names it. libvirt probes the content of volumes, and reports a raw file
// with a CD-ROM file system as "iso".
func (f volumeFormat) diskFormat() string {
	if f.Type == "iso" {
		return "raw"
	}
	return f.Type
}

type volumeFormat struct {
	Type string `xml:"type,attr"`
}

type volumeBacking struct {
	Path   string       `xml:"path"`
	Format volumeFormat `xml:"format"`
}

// volumeDefinition returns the XML of a new volume, which is sparse in either format.
func volumeDefinition(spec hypervisor.VolumeSpec) (string, error) {
	switch {
	case spec.Format != "qcow2" && spec.Format != "raw":
		return "", fmt.Errorf("format %q: want qcow2 or raw", spec.Format)
	case spec.Bytes < 0:
		return "", fmt.Errorf("%d bytes", spec.Bytes)
	case spec.BackingPath != "" && spec.Format != "qcow2":
		return "", errors.New("only a qcow2 volume can have a backing file")
	case spec.BackingPath != "" && spec.BackingFormat == "":
		return "", errors.New("the backing file's format is not given; guessing it would let a guest choose it")
	}
	doc := volumeXML{
		Type:       "file",
		Name:       spec.Name,
		Capacity:   volumeSize{"bytes", spec.Bytes},
		Allocation: volumeSize{"bytes", 0},
		Target:     volumeTarget{Format: volumeFormat{spec.Format}},
	}
	if spec.BackingPath != "" {
		doc.Backing = &volumeBacking{Path: spec.BackingPath, Format: volumeFormat{spec.BackingFormat}}
	}
	text, err := xml.Marshal(doc)
	return string(text), err
}

func parseVolume(text string) (hypervisor.Volume, error) {
	var doc volumeXML
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return hypervisor.Volume{}, fmt.Errorf("volume XML: %w", err)
	}
	volume := hypervisor.Volume{
		Name: doc.Name, Path: doc.Target.Path, Format: doc.Target.Format.diskFormat(),
		Bytes: doc.Capacity.Bytes, Allocated: doc.Allocation.Bytes,
	}
	if doc.Physical != nil {
		volume.FileBytes = doc.Physical.Bytes
	}
	if doc.Backing != nil {
		volume.BackingPath = doc.Backing.Path
	}
	return volume, nil
}

// checkVolumeName refuses names that would escape the pool's directory.
func checkVolumeName(name string) error {
	if name == "" || name == "." || name == ".." || strings.ContainsRune(name, '/') {
		return fmt.Errorf("%w: volume name %q", hypervisor.ErrRefused, name)
	}
	return nil
}

// rescanPool returns the libvirt pool of a path, just rescanned.
func (h *host) rescanPool(ctx context.Context, pool hypervisor.Pool) (golibvirt.StoragePool, error) {
	ref, err := h.lookupPool(ctx, pool)
	if err != nil {
		return ref, err
	}
	err = h.refreshPool(ctx, ref)
	if isNotFound(err) || errors.Is(sentinelFor(err, readCall), hypervisor.ErrState) {
		// The cached pool was undefined or stopped. Look it up once more.
		h.forgetPool(pool)
		if ref, err = h.lookupPool(ctx, pool); err == nil {
			err = h.refreshPool(ctx, ref)
		}
	}
	return ref, mapPoolError(err)
}

// lookupVolume rescans the pool and looks up a volume in it.
func (h *host) lookupVolume(ctx context.Context, pool hypervisor.Pool, name string) (golibvirt.StorageVol, error) {
	if err := checkVolumeName(name); err != nil {
		return golibvirt.StorageVol{}, err
	}
	ref, err := h.rescanPool(ctx, pool)
	if err != nil {
		return golibvirt.StorageVol{}, err
	}
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
		return rpc.StorageVolLookupByName(ref, name)
	})
}

// ListVolumes implements hypervisor.Storage.
func (h *host) ListVolumes(ctx context.Context, pool hypervisor.Pool) ([]hypervisor.Volume, error) {
	action := "list volumes of " + pool.Path
	ref, err := h.rescanPool(ctx, pool)
	if err != nil {
		return nil, h.failRead(action, err)
	}
	volumes, err := h.describeVolumes(ctx, ref)
	return volumes, h.failRead(action, err)
}

// describeVolumes describes the volumes of a pool as they were when it was last scanned, in order of name.
func (h *host) describeVolumes(ctx context.Context, ref golibvirt.StoragePool) ([]hypervisor.Volume, error) {
	refs, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.StorageVol, error) {
		volumes, _, err := rpc.StoragePoolListAllVolumes(ref, 1, 0)
		return volumes, err
	})
	if err != nil {
		return nil, err
	}
	found := make([]*hypervisor.Volume, len(refs))
	err = runConcurrently(len(refs), callSlots, func(i int) error {
		volume, err := h.describeVolume(ctx, refs[i])
		switch {
		case err == nil:
			found[i] = &volume
		case isNotFound(err), hasErrorText(err, "No such file or directory"):
			return nil // gone since it was listed
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	var volumes []hypervisor.Volume
	for _, one := range found {
		if one != nil {
			volumes = append(volumes, *one)
		}
	}
	slices.SortFunc(volumes, func(a, b hypervisor.Volume) int { return cmp.Compare(a.Name, b.Name) })
	return volumes, nil
}

func (h *host) describeVolume(ctx context.Context, ref golibvirt.StorageVol) (hypervisor.Volume, error) {
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.StorageVolGetXMLDesc(ref, 0) })
	if err != nil {
		return hypervisor.Volume{}, err
	}
	return parseVolume(text)
}

// GetVolume implements hypervisor.Storage.
func (h *host) GetVolume(ctx context.Context, pool hypervisor.Pool, name string) (hypervisor.Volume, error) {
	action := "read volume " + path.Join(pool.Path, name)
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return hypervisor.Volume{}, h.failRead(action, err)
	}
	volume, err := h.describeVolume(ctx, ref)
	return volume, h.failRead(action, mapPoolError(err))
}

// CreateVolume implements hypervisor.Storage. The pool is rescanned first, because libvirt would overwrite a qcow2 file
// that it doesn't know about.
func (h *host) CreateVolume(
	ctx context.Context, pool hypervisor.Pool, spec hypervisor.VolumeSpec,
) (hypervisor.Volume, error) {
	action := "create volume " + path.Join(pool.Path, spec.Name)
	if err := checkVolumeName(spec.Name); err != nil {
		return hypervisor.Volume{}, h.failChange(action, err)
	}
	text, err := volumeDefinition(spec)
	if err != nil {
		return hypervisor.Volume{}, h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	ref, err := h.rescanPool(ctx, pool)
	if err != nil {
		return hypervisor.Volume{}, h.failRead(action, err)
	}
	created, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
		return rpc.StorageVolCreateXML(ref, text, 0)
	})
	if err != nil {
		return hypervisor.Volume{}, h.failChange(action, mapCreateError(err))
	}
	volume, err := h.describeVolume(ctx, created)
	return volume, h.failChange(action, err)
}

// mapCreateError wraps libvirt's error for an existing file that it hadn't scanned in ErrExists.
func mapCreateError(err error) error {
	if hasErrorText(err, "File exists") {
		return fmt.Errorf("%w: %w", hypervisor.ErrExists, err)
	}
	return err
}

// ResizeVolume implements hypervisor.Storage.
func (h *host) ResizeVolume(ctx context.Context, pool hypervisor.Pool, name string, bytes int64) error {
	action := "resize volume " + path.Join(pool.Path, name)
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	return h.failChange(action, h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.StorageVolResize(ref, uint64(bytes), 0)
	}))
}

// DeleteVolume implements hypervisor.Storage.
func (h *host) DeleteVolume(ctx context.Context, pool hypervisor.Pool, name string) error {
	action := "delete volume " + path.Join(pool.Path, name)
	ref, err := h.lookupVolume(ctx, pool, name)
	if err != nil {
		return h.failRead(action, err)
	}
	return h.failChange(action, h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolDelete(ref, 0) }))
}
