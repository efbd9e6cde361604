package main

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

func TestDeclarationOfOddBackups(t *testing.T) {
	for name, c := range map[string]struct {
		guest wire.BackupGuest
		want  []string
	}{
		"an older one": {
			wire.BackupGuest{Adopted: true, Properties: map[string]string{"hw_disk_bus": "sata"}},
			[]string{"# The backup doesn't record the machine type, clock,", "\ndisk_bus = \"sata\""},
		},
		"one that asks for more than hardware": {
			wire.BackupGuest{Shape: &wire.BackupShape{
				ExtraSpecs: map[string]string{"pci_passthrough:alias": "gpu:1"}, LeftOut: []string{"this\nhost \"x\" {}"},
			}},
			[]string{"\n# - this host \"x\" {}\n", "# - the extra spec pci_passthrough:alias"},
		},
	} {
		b := wire.Backup{ID: "b", Instance: "instance.x", Guest: c.guest}
		b.Disks = []wire.BackupDisk{{Name: "root"}, {Name: "data1"}}
		text, err := declareInstance(b, restoreTarget{Spec: &spec.Spec{}, Status: &wire.Status{}, Address: "instance.x"})
		for _, want := range c.want {
			if err != nil || !strings.Contains(text, want) || strings.Contains(text, "extra_specs") {
				t.Errorf("%s: %v: no %q in\n%s", name, err, want, text)
			}
		}
	}
}
