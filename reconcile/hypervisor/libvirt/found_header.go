package libvirt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"path"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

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
	backingFormat string
	dataFile      string
	snapshots     int
}

// sample returns the hypervisor.FoundDisk.Sample of the file.
func (f *imageFile) sample() string { return fmt.Sprintf("%d %x", f.FileBytes, sha256.Sum256(f.head)) }

// isPreallocated reports whether a qcow2 file has holes in place of unallocated clusters, as virt-install makes it.
// QEMU's mirror copies those as data.
func (f *imageFile) isPreallocated() bool {
	return isQcow2(f.head) && f.FileBytes >= f.Bytes && f.Allocated < f.Bytes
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
			f.head, err = h.readHead(ctx, ref, min(headBytes, f.FileBytes))
		}
		return err
	}
	// A pool of the host's own saves a scan of the folder. It knows the present size, but maybe an old header.
	ref, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
		return rpc.StorageVolLookupByPath(name)
	})
	known := err == nil && !storagexml.IsTemporary(ref.Pool)
	if known {
		err = read(ref)
	}
	if reply.Is(err) || err == nil && !known {
		err = h.inFolder(ctx, path.Dir(name), func(pool golibvirt.StoragePool) error {
			ref, err := h.lookupInPool(ctx, pool, path.Base(name))
			if err != nil {
				return err
			}
			return read(ref)
		})
	}
	switch {
	case format == "raw", f.Format == "qcow2" && !isQcow2(f.head):
		f.Bytes, f.BackingPath = f.FileBytes, ""
	case isQcow2(f.head):
		f.readQcow2(path.Dir(name))
	}
	return f, err
}

// The layout of a qcow2 header, from QEMU's docs/interop/qcow2.
const (
	qcow2Magic         = "QFI\xfb"
	qcow2HeaderBytes   = 104 // of version 3; version 2 has qcow2V2HeaderBytes
	qcow2V2HeaderBytes = 72
	featureDataFile    = 1 << 2
	extensionFormat    = 0xe2792aca
	extensionDataFile  = 0x44415441
)

// unnamedDataFile stands for a data file whose name the header doesn't have.
const unnamedDataFile = "that its header doesn't name"

func isQcow2(head []byte) bool {
	return len(head) >= qcow2HeaderBytes && bytes.HasPrefix(head, []byte(qcow2Magic)) &&
		binary.BigEndian.Uint32(head[4:]) >= 2
}

// readQcow2 parses the header into f. Names in it are relative to dir.
func (f *imageFile) readQcow2(dir string) {
	be := binary.BigEndian
	text := func(at, n uint64) string {
		if size := uint64(len(f.head)); at > size || n > size-at {
			return ""
		}
		return string(f.head[at : at+n])
	}
	f.Bytes, f.snapshots = int64(be.Uint64(f.head[24:])), int(be.Uint32(f.head[60:]))
	f.BackingPath = resolveHeaderName(dir, text(be.Uint64(f.head[8:]), uint64(be.Uint32(f.head[16:]))))
	at := uint64(qcow2V2HeaderBytes)
	if be.Uint32(f.head[4:]) >= 3 {
		if at = uint64(be.Uint32(f.head[100:])); be.Uint64(f.head[72:])&featureDataFile != 0 {
			f.dataFile = unnamedDataFile
		}
	}
	for at+8 <= uint64(len(f.head)) && be.Uint32(f.head[at:]) != 0 {
		n := uint64(be.Uint32(f.head[at+4:]))
		switch kind, value := be.Uint32(f.head[at:]), text(at+8, n); {
		case kind == extensionFormat:
			f.backingFormat = value
		case kind == extensionDataFile && f.dataFile != "" && value != "":
			f.dataFile = resolveHeaderName(dir, value)
		}
		at += 8 + (n+7)&^7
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

// readHead downloads the first n bytes of a file.
func (h *host) readHead(ctx context.Context, ref golibvirt.StorageVol, n int64) ([]byte, error) {
	var head bytes.Buffer
	err := h.withSpareSession(ctx, func(s *session) error {
		return s.stream(func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolDownload(ref, &head, 0, uint64(n), 0) })
	})
	if err != nil {
		return nil, err
	}
	return head.Bytes(), nil
}
