//go:build lab

package libvirt_test

import (
	"fmt"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// mirrorSparseFile moves a sparse raw disk that allows no discards, as adopted guests have. It must stay sparse.
func (w *way) mirrorSparseFile() {
	id, local := uuid.NewString(), w.from.Local
	m := hypervisor.Mirror{From: local.Inside + "/thin", To: local.Inside + "/np-thin", Format: "raw"}
	domain := fmt.Sprintf(`<domain type="qemu"><name>thin</name><uuid>%s</uuid><memory unit="MiB">16</memory>
		<os><type>hvm</type></os><devices><disk><driver type="raw"/><source file=%q/><target dev="vda"/></disk>
		</devices></domain>`, id, m.From)
	w.shell(`cd $0; echo data >thin; truncate -s 2G thin np-thin; echo "$1" >thin.xml`, local.Outside, domain)
	w.lab.Virsh(w.from.Name, "create", local.Outside+"/thin.xml")
	must(w.t, w.source.MirrorDisk(w.t.Context(), id, m, nil))
	must(w.t, w.source.PivotDisk(w.t.Context(), id, m))
	w.lab.Virsh(w.from.Name, "destroy", id)
	w.shell(`cd $0; qemu-img compare thin np-thin; [ $(du -m np-thin | cut -f1) -lt 100 ]; rm *thin*`, local.Outside)
}
