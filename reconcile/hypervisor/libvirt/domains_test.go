package libvirt

import (
	"bytes"
	"compress/gzip"
	"io"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestRecordedDocumentGetsTheRecordedDisks(t *testing.T) {
	const id = "0a0a0a0a-0000-4000-8000-000000000001"
	var document bytes.Buffer
	w := gzip.NewWriter(&document)
	_, _ = io.WriteString(w, `<domain type='kvm'><name>old</name><uuid>`+id+`</uuid><memory>1048576</memory><vcpu>1</vcpu>
<devices><disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='/b.img'/>
<target dev='vda' bus='virtio'/></disk></devices></domain>`)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	def := hypervisor.Definition{
		UUID: id, VCPUs: 1, MemoryMiB: 1024, Found: document.Bytes(),
		Stamp:   hypervisor.Stamp{Cluster: "c", Instance: id, Adopted: true},
		Disks:   []hypervisor.Disk{{Path: "/c.qcow2", Format: "qcow2", Role: hypervisor.DiskRoot}},
		Renames: []hypervisor.DiskRename{{From: "/a.img", To: "/c.qcow2"}},
	}
	if _, err := amendDocument(def); err == nil || !strings.Contains(err.Error(), "lacks its disk /c.qcow2") {
		t.Errorf("with a file that no rename knows: %v", err)
	}
	def.Renames = append(def.Renames, hypervisor.DiskRename{From: "/b.img", To: "/c.qcow2"})
	text, err := amendDocument(def)
	if err != nil || !strings.Contains(text, "/c.qcow2") || strings.Contains(text, "raw") {
		t.Errorf("%v\n%s", err, text)
	}
}
