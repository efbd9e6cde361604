package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
)

func TestDisksOfAVMXFile(t *testing.T) {
	const header = descriptorMagic + "\n"
	second := func(name string) string { return "sata0:1.present=true\nsata0:1.fileName=\"" + name + "\"\n" }
	for _, c := range []struct {
		settings string
		files    map[string]string
		want     string
	}{
		{second(`[store 2] erp/my data.raw`), map[string]string{"my data.raw": "data"}, "a.vmdk my data.raw []"},
		{second(`D:\VMs\b.raw`), map[string]string{"b.raw": "data"}, "a.vmdk b.raw []"},
		{second("../b.raw"), map[string]string{"../b.raw": "data"}, `"../b.raw" is missing: copy it to "b.raw"`},
		{second(`sub\b.raw`), map[string]string{"b.raw": "data"}, `copy it to "sub/b.raw"`},
		{second(`sub\b.raw`), map[string]string{"sub/b.raw": "data"}, "a.vmdk sub/b.raw []"},
		{second("/vmfs/volumes/2/erp/a.vmdk"), nil, `two disks are called "a.vmdk"`},
		{second("b.vmdk"), map[string]string{"b.vmdk": header + `createType="vmfsRawDeviceMap"`}, "a.vmdk [The disk"},
		{"", map[string]string{"a.vmdk": header + `createType="vmfsRawDeviceMap"`}, "boots from the raw device"},
		{"", map[string]string{"a.vmdk": header + "parentCID=12345678"}, "is a snapshot or linked clone"},
		{"", map[string]string{"a-000001.vmdk": ""}, `"a-000001.vmdk" is a snapshot`},
		{"", map[string]string{"erp-0a1b2c3d.vmss": ""}, "is suspended"},
		{"", map[string]string{"erp.vmx.lck/M1.lck": ""}, "is in use"},
		{"", map[string]string{"erp-test.vmx.lck": "", "erp2.vmss": ""}, "a.vmdk []"},
		{"sata0:0.present=false", nil, "has no disk"},
	} {
		dir := filepath.Join(t.TempDir(), "erp")
		for _, files := range []map[string]string{{
			"erp.vmx": "sata0:0.present=true\nsata0:0.fileName=a.vmdk\n" + c.settings,
			"a.vmdk":  header + `RW 2 VMFS "a-flat.vmdk"`, "a-flat.vmdk": strings.Repeat("x", 1024),
		}, c.files} {
			for name, content := range files {
				file := filepath.Join(dir, name)
				_ = os.MkdirAll(filepath.Dir(file), 0o700) // Writing the file reports it.
				if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		a, problems := ReadMachine(filepath.Join(dir, "erp.vmx"))
		got := strings.Join(problems, "\n")
		if a != nil {
			for _, d := range a.Disks {
				got += d.Name + " "
			}
			got += fmt.Sprint(a.Notes)
		}
		if !strings.Contains(got, c.want) || a != nil && a.Disks[0].Capacity != 1024 {
			t.Errorf("%q with %q: %s, want %s", c.settings, c.files, got, c.want)
		}
	}
}

func TestLostHardware(t *testing.T) {
	a, err := foreign.ParseVMX([]byte(strings.ReplaceAll("guestOS=windows9srv-64 scsi0.virtualDev=lsisas1068 "+
		"scsi0:0.present=true scsi0:0.fileName=a.vmdk ethernet0.present=true ethernet0.virtualDev=e1000e "+
		"ethernet0.generatedAddress=00:50:56:00:00:01", " ", "\n")))
	if err != nil {
		t.Fatal(err)
	}
	image := spec.Image{Address: "image.erp", Location: "erp.ova"}
	s := &spec.Spec{Instances: []spec.Instance{{Address: "instance.erp", Image: image.Address, NICs: []spec.NIC{{}}}}}
	said := func() string { return fmt.Sprint(Origin{Appliance: a}.Omissions(s, &image)) }
	for _, want := range []string{
		"virtio", "00:50:56:00:00:01", "`novaplan adopt erp.ova`",
		"os_type = \"windows\"\nhw_disk_bus = \"scsi\"\nhw_scsi_model = \"lsisas1068\"\nhw_vif_model = \"e1000e\"",
	} {
		if !strings.Contains(said(), want) {
			t.Errorf("no %s in %s", want, said())
		}
	}
	image.Properties = map[string]string{"os_type": "windows", "hw_disk_bus": "virtio"}
	s.Instances[0].NICs[0] = spec.NIC{MAC: "00:50:56:00:00:02", Model: "virtio"}
	if said() != "[]" {
		t.Errorf("after the user has decided: %s", said())
	}

	// A volume's source has no properties, and matters only to an instance that boots from it.
	image = spec.Image{Address: "volume.erp", Location: "erp.ova"}
	s.Instances[0] = spec.Instance{Address: "instance.erp", Attach: []spec.Attach{{Volume: image.Address}}}
	if said() != "[]" {
		t.Errorf("for a data disk: %s", said())
	}
	s.Instances[0].Attach[0].Boot = true
	if !strings.Contains(said(), "properties of instance.erp") {
		t.Errorf("for a boot volume: %s", said())
	}
}
