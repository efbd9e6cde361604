package sim

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// firmwareFolder holds one file of UEFI variables for each guest. The file is created when the guest first starts on
// the host, and deleted with its definition.
const firmwareFolder = "/var/lib/libvirt/qemu/nvram"

// nvramPath returns the path of a guest's UEFI variables, or "" if it doesn't use UEFI.
func nvramPath(def *hypervisor.Definition) string {
	if def.Properties["hw_firmware_type"] != "uefi" {
		return ""
	}
	return path.Join(firmwareFolder, def.Name+"_VARS.fd")
}

// ensureNVRAM creates a guest's NVRAM file if it is missing. Each file gets unique content.
func (t *txn) ensureNVRAM(h *host, def *hypervisor.Definition) error {
	file := nvramPath(def)
	if _, v := t.w.findDisk(h, file); file == "" || v != nil {
		return nil
	}
	text := fmt.Sprintf("%s on %s at %s\n", def.UUID, h.name, t.now.UTC())
	size := int64(len(text))
	in := newUploadBuffer(strings.NewReader(text), size, len(text)+64)
	if err := in.Consume(size); err != nil {
		return err
	}
	t.putNVRAM(h, file, &volume{Format: "raw", Bytes: size, Size: size, Allocated: size, Content: in.Finish()})
	return nil
}

// copyNVRAM copies the NVRAM file to the destination of a live migration. The source keeps its copy.
func (t *txn) copyNVRAM(m *migration, def *hypervisor.Definition) {
	file := nvramPath(def)
	if _, v := t.w.findDisk(m.source, file); file != "" && v != nil {
		same := *v
		t.putNVRAM(m.dest, file, &same)
	}
}

// putNVRAM creates or replaces an NVRAM file, or deletes it if v is nil.
func (t *txn) putNVRAM(h *host, file string, v *volume) {
	p, name := h.pool(firmwareFolder), path.Base(file)
	if had := p.volumes[name]; had != nil {
		p.setAllocated(had, 0)
		delete(p.volumes, name)
	}
	if v != nil {
		t.touch(v)
		p.volumes[name] = v
		p.used += v.Allocated
	}
	t.logVolume(p, name)
}

// ReadVariables implements hypervisor.TPMs.
func (c *conn) ReadVariables(ctx context.Context, file string) ([]byte, error) {
	return call(ctx, c, "ReadVariables", func(t *txn) ([]byte, error) { return t.w.readVariables(c.host, file) })
}

func (w *World) readVariables(h *host, file string) ([]byte, error) {
	f := w.findFile(h, file)
	if f.volume == nil {
		return nil, nil
	}
	content, err := f.reader(path.Base(file))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(content, content.size))
}

// FenceVariables implements hypervisor.TPMs.
func (c *conn) FenceVariables(ctx context.Context, file string) error {
	_, err := call(ctx, c, "FenceVariables", func(t *txn) (none, error) {
		if c.host.fencedFiles == nil {
			c.host.fencedFiles = map[string]time.Time{}
		}
		c.host.fencedFiles[file] = t.now
		return none{}, nil
	})
	return err
}
