package storagexml

import (
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// WritableExport is the name under which ServeForWriting serves a disk.
const WritableExport = "target"

// ServeForWriting has a copier serve its only disk over NBD, on a unix socket. It needs QEMU 5.2.
func (m Monitor) ServeForWriting(socket string) error {
	var disks []struct{ Inserted blockNode }
	if err := m.Execute(`{"execute":"query-block"}`, &disks); err != nil {
		return err
	}
	for _, d := range disks {
		if d.Inserted.Name == "" {
			continue
		}
		err := m.Execute(fmt.Sprintf(
			`{"execute":"nbd-server-start","arguments":{"addr":{"type":"unix","data":{"path":%q}}}}`, socket),
			&struct{}{})
		if err != nil {
			return err
		}
		return m.Execute(fmt.Sprintf(`{"execute":"block-export-add","arguments":{"type":"nbd","id":%q,"name":%[1]q,`+
			`"node-name":%q,"writable":true}}`, WritableExport, d.Inserted.Name), &struct{}{})
	}
	return fmt.Errorf("%w: QEMU names no disk", hypervisor.ErrAborted)
}
