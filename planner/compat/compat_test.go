package compat

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestCommonMachine(t *testing.T) {
	var (
		old = Host{Machine: "pc-q35-5.2", MachineTypes: "pc-i440fx-5.2,pc-q35-2.12,pc-q35-5.2"}
		mid = Host{
			Machine: "pc-q35-10.0",
			MachineTypes: "pc-i440fx-10.0,pc-i440fx-5.2,pc-q35-10.0,pc-q35-2.12,pc-q35-5.2,pc-q35-6.2," +
				"pc=pc-i440fx-10.0,q35=pc-q35-10.0",
		}
		next   = Host{Machine: "pc-q35-12.0", MachineTypes: "pc-q35-10.0,pc-q35-12.0,pc-q35-6.2"}
		ubuntu = Host{Machine: "pc-q35-jammy", MachineTypes: "pc-q35-6.2,pc-q35-jammy,pc-q35-jammy-hpb"}
		rhel9  = Host{Machine: "pc-q35-rhel9.6.0", MachineTypes: "pc-q35-rhel9.4.0,pc-q35-rhel9.6.0"}
		rhel10 = Host{Machine: "pc-q35-rhel10.0.0", MachineTypes: "pc-q35-rhel10.0.0,pc-q35-rhel9.4.0,pc-q35-rhel9.6.0"}
	)
	for name, c := range map[string]struct {
		fleet       []Host // the origin first
		image, want string
	}{
		"alone":               {[]Host{mid}, "", "pc-q35-10.0"},
		"an older host":       {[]Host{mid, old}, "", "pc-q35-5.2"},
		"an alias":            {[]Host{mid, old}, "pc", "pc-i440fx-5.2"},
		"a version":           {[]Host{mid, old}, "pc-q35-6.2", "pc-q35-6.2"},
		"dropped, a tie":      {[]Host{mid, old, next}, "", "pc-q35-10.0"},
		"dropped, a majority": {[]Host{mid, old, old, next}, "", "pc-q35-5.2"},
		"Ubuntu alone":        {[]Host{ubuntu}, "", "pc-q35-jammy"},
		"Ubuntu with Debian":  {[]Host{ubuntu, mid}, "", "pc-q35-6.2"},
		"RHEL":                {[]Host{rhel10, rhel9, mid}, "", "pc-q35-rhel9.6.0"},
		"nothing in common":   {[]Host{mid, rhel9}, "", "pc-q35-10.0"},
		"an unknown list":     {[]Host{mid, {Machine: "pc-q35-6.2"}}, "", "pc-q35-6.2"},
		"no list of its own":  {[]Host{{Machine: "pc-q35-6.2"}, old}, "q35", "q35"},
		"a narrowed list":     {[]Host{{Machine: "pc-q35-7.2", MachineTypes: "pc-q35-6.2"}}, "", "pc-q35-6.2"},
	} {
		var groups []Group
		for _, h := range c.fleet {
			groups = append(groups, Group{h, make([]spec.Address, 1)})
		}
		if got := CommonMachine(c.fleet[0], groups, c.image); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestMissingHardware(t *testing.T) {
	const unsupported = "hw_firmware_type=uefi, hw_vif_model=pcnet,hw_scsi_model=lsilogic"
	type properties = map[string]string
	for _, c := range []struct {
		arch  string
		image properties
		nics  []spec.NIC
		want  string
	}{
		{arch: "x86_64"},
		{arch: "aarch64", want: UEFI},
		{image: properties{"hw_firmware_type": "UEFI"}, want: UEFI},
		{image: properties{"hw_scsi_model": "lsilogic"}},
		{image: properties{"hw_scsi_model": "lsilogic", "hw_disk_bus": "scsi"}, want: "hw_scsi_model=lsilogic"},
		{image: properties{"hw_vif_model": "pcnet"}, nics: []spec.NIC{{Model: "virtio"}}},
		{image: properties{"hw_vif_model": "pcnet"}, nics: []spec.NIC{{}}, want: "hw_vif_model=pcnet"},
		{nics: []spec.NIC{{}, {Model: "pcnet"}}, want: "hw_vif_model=pcnet"},
	} {
		if got := HardwareOf(c.image, c.nics).Missing(c.arch, unsupported); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
