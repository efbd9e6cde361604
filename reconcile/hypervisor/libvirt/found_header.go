package libvirt

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// headBytes covers the header of a qcow2 file, and the descriptor of an ISO file with its dates.
const headBytes = 64 << 10

// imageFile is a file together with its parsed header. libvirt shows neither snapshots nor a data file.
type imageFile struct {
	hypervisor.FoundFile
	head          []byte
	header        qcow2.Header // zero unless head begins with one
	backingFormat string
	dataFile      string
	snapshots     int
}

// sample returns the hypervisor.FoundDisk.Sample of the file.
func (f *imageFile) sample() string { return fmt.Sprintf("%d %x", f.FileBytes, sha256.Sum256(f.head)) }

// isQcow2 reports whether the file begins like a qcow2 file. Version 1 is the older format qcow.
func (f *imageFile) isQcow2() bool { return f.header.Version >= 2 && len(f.head) >= qcow2.HeaderBytes }

// isPreallocated reports whether a qcow2 file has holes in place of unallocated clusters, as virt-install makes it.
// QEMU's mirror copies those as data.
func (f *imageFile) isPreallocated() bool {
	return f.isQcow2() && f.FileBytes >= f.Bytes && f.Allocated < f.Bytes
}

// SampleFile implements hypervisor.DomainInspector.
func (h *host) SampleFile(ctx context.Context, name string) (string, error) {
	if foundxml.IsDevice(name) {
		sample, err := h.sampleDevice(ctx, name)
		return sample, h.failRead("read "+name, err)
	}
	f, err := h.readImage(ctx, name, "raw")
	if isFileMissing(err) {
		err = fmt.Errorf("%w: %w", hypervisor.ErrNotFound, err)
	}
	return f.sample(), h.failRead("read "+name, err)
}

// readImage describes one file of a format, which is "" if it is unknown. The header of a raw file is never believed,
// because a guest wrote it.
func (h *host) readImage(ctx context.Context, name, format string) (f imageFile, err error) {
	if foundxml.IsDevice(name) { // A scan would open all devices of the folder, a watchdog among them.
		return f, fmt.Errorf("%s: %w: it is no file", name, hypervisor.ErrNotFound)
	}
	read := func(ref golibvirt.StorageVol) (err error) {
		f.FoundFile, err = h.readFoundFile(ctx, ref)
		if err == nil && f.FileBytes > 0 {
			f.head, err = h.readRange(ctx, ref, 0, min(headBytes, f.FileBytes))
		}
		return err
	}
	// A pool of the host's own saves a scan of the folder. It knows the present size, but maybe an old header.
	ref, err := query(forSearch(ctx), h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
		return rpc.StorageVolLookupByPath(name)
	})
	known := err == nil && !storagexml.IsTemporary(ref.Pool)
	if known {
		err = read(ref)
	}
	if reply.Is(err) || hypervisor.IsPoolSilent(err) || err == nil && !known {
		err = h.inFolder(ctx, path.Dir(name), func(pool golibvirt.StoragePool) error {
			ref, err := h.lookupInPool(ctx, pool, path.Base(name))
			if err != nil {
				return err
			}
			return read(ref)
		})
	}
	f.header, _ = qcow2.Parse(f.head)
	switch {
	case format == "raw", f.Format == "qcow2" && !f.isQcow2():
		f.Bytes, f.BackingPath = f.FileBytes, ""
	case f.isQcow2():
		f.readQcow2(path.Dir(name))
	}
	return f, err
}

// unnamedDataFile stands for a data file whose name the header doesn't have.
const unnamedDataFile = "that its header doesn't name"

// readQcow2 copies into f what its header says. Names in the header are relative to dir.
func (f *imageFile) readQcow2(dir string) {
	f.Bytes, f.snapshots = int64(f.header.Size), int(f.header.Snapshots)
	backing, _ := f.header.BackingPath(f.head)
	f.BackingPath = resolveHeaderName(dir, backing)
	if f.header.Features&qcow2.DataFile != 0 {
		f.dataFile = unnamedDataFile
	}
	for kind, value := range f.header.Extensions(f.head) {
		switch {
		case kind == qcow2.BackingFormatExtension:
			f.backingFormat = value
		case kind == qcow2.DataFileExtension && f.dataFile != "" && value != "":
			f.dataFile = resolveHeaderName(dir, value)
		}
	}
}

// resolveHeaderName makes a name in a header absolute, unless it begins with a protocol, as in "nbd:" or "json:".
func resolveHeaderName(dir, name string) string {
	switch first, _, _ := strings.Cut(name, "/"); {
	case name == "", strings.Contains(first, ":"):
		return name
	case path.IsAbs(name):
		return path.Clean(name)
	}
	return path.Join(dir, name)
}
