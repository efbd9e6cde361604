package sim

import (
	"fmt"
	"path"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// firmwareFolder is where a host keeps what the UEFIs of its guests do: in a file for each, made when the guest first
// starts there, and gone with its definition.
const firmwareFolder = "/var/lib/libvirt/qemu/nvram"

// nvram returns the path of what a guest's UEFI keeps, "" when it has none.
func nvram(def *hypervisor.Definition) string {
	if def.Properties["hw_firmware_type"] != "uefi" {
		return ""
	}
	return path.Join(firmwareFolder, def.Name+"_VARS.fd")
}

// keepsFirmware makes the file unless there is one. No two have the same content.
func (t *turn) keepsFirmware(h *host, def *hypervisor.Definition) error {
	file := nvram(def)
	if _, v := t.w.disk(h, file); file == "" || v != nil {
		return nil
	}
	text := fmt.Sprintf("%s on %s at %s\n", def.UUID, h.name, t.now.UTC())
	in := &intake{r: strings.NewReader(text), keep: len(text) + 64, whole: int64(len(text))}
	if err := in.take(in.whole); err != nil {
		return err
	}
	t.putFirmware(h, file, &volume{
		Format: "raw", Bytes: in.whole, Size: in.whole, Allocated: in.whole, Content: in.content(),
	})
	return nil
}

// takesFirmware writes at the destination of a live migration what the source has. It stays there, too.
func (t *turn) takesFirmware(m *migration, def *hypervisor.Definition) {
	file := nvram(def)
	if _, v := t.w.disk(m.source, file); file != "" && v != nil {
		same := *v
		t.putFirmware(m.dest, file, &same)
	}
}

// putFirmware puts a file in place of the one that is there, or takes that away when it is nil.
func (t *turn) putFirmware(h *host, file string, v *volume) {
	p, name := h.pool(firmwareFolder), path.Base(file)
	if had := p.volumes[name]; had != nil {
		p.resize(had, 0)
		delete(p.volumes, name)
	}
	if v != nil {
		p.volumes[name] = v
		p.used += v.Allocated
	}
	t.changedVolume(p, name)
}
