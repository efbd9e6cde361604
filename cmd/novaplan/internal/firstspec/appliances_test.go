package firstspec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/firstspec"
	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
)

// appliance returns a machine with two disks and a card. The settings are lines of a VMX file, divided by spaces.
func appliance(t *testing.T, name, settings string) firstspec.Appliance {
	t.Helper()
	a, err := foreign.ParseVMX([]byte(strings.ReplaceAll("memSize=1024 scsi0:0.present=true scsi0:0.fileName=a "+
		"scsi0:1.present=true scsi0:1.fileName=b ethernet0.present=true "+settings, " ", "\n")))
	must(t, err)
	machine := firstspec.Appliance{Appliance: a, File: name + ".vmx"}
	for n := range a.Disks {
		a.Disks[n].Capacity = 1 << 30
		file := fmt.Sprintf("%s-%d.vmdk", name, n)
		machine.Sources = append(machine.Sources, firstspec.Content{Source: file, Location: "/" + file})
	}
	return machine
}

// Whatever hardware a machine had, its blocks are valid beside those of real hosts, and draw no warning.
func TestAppliancesInANewFolder(t *testing.T) {
	var machines []firstspec.Appliance
	for _, controller := range []string{
		"scsi0.virtualDev=pvscsi", "scsi0.virtualDev=lsisas1068", "scsi0.virtualDev=buslogic",
		"scsi0.present=false ide0:0.present=true ide0:0.fileName=a ide0:1.present=true ide0:1.fileName=b",
	} {
		for _, system := range []string{
			"guestOS=rhel9-64", "guestOS=windows9-64 numvcpus=4 cpuid.coresPerSocket=1", "guestinfo.userdata=",
			"firmware=efi uefi.secureBoot.enabled=true uuid.bios=564d0102030405060708090a0b0c0d0e",
		} {
			settings := controller + " " + system + " displayName=" + strings.Repeat("Long", 30)
			machines = append(machines, appliance(t, fmt.Sprint("${m}", len(machines)), settings))
		}
	}
	draft, err := firstspec.New(look(t, &host{name: "kvm1"}, &host{name: "kvm2"}), firstspec.Choices{
		Appliances: firstspec.Appliances{Machines: machines, Networks: map[string]string{"": "br0"}},
	})
	must(t, err)
	s := load(t, t.TempDir(), draft.Files...)
	if len(s.Instances) != len(machines) || len(s.Volumes) != 2*len(machines) || draft.Created != "" {
		t.Fatalf("%d instances, %d volumes and %q", len(s.Instances), len(s.Volumes), draft.Created)
	}
	if n := strings.Count(fmt.Sprint(draft.Imports), "keep them offline"); n != 4 {
		t.Errorf("%d machines are told that Windows may keep disks offline", n)
	}
	var uuids, drives int
	for _, in := range s.Instances {
		if in.SMBIOSUUID != "" {
			uuids++
		}
		if in.ConfigDrive.Type != spec.NoConfigDrive {
			drives++
		}
	}
	if uuids != 1 || drives != 4 {
		t.Errorf("%d instances have the shared UUID, and %d a config drive", uuids, drives)
	}
}

// Two machines with one card each don't meet on the folder's only network, unless they met before.
func TestNetworksOfSeveralAppliancesStayApart(t *testing.T) {
	for second, drafts := range map[string]int{"Office": 0, "DMZ": 2} {
		folder := firstspec.Folder{File: "adopted.np.hcl", Spec: &spec.Spec{
			Hosts:    []spec.Host{{Address: "host.kvm1", URI: "qemu:///system"}},
			Networks: []spec.Network{{Address: "network.lan", Name: "lan", Bridge: "br0"}},
		}}
		draft, err := firstspec.AddAppliances(folder, firstspec.Appliances{Machines: []firstspec.Appliance{
			appliance(t, "a", "ethernet0.networkName=Office"), appliance(t, "b", "ethernet0.networkName="+second),
		}})
		must(t, err)
		if onLAN := strings.Count(string(draft.Files[0].Text), "= network.lan"); len(draft.Unfinished) != drafts ||
			onLAN != 2-drafts {
			t.Errorf("%s: %d cards are on the LAN, and %v are drafted", second, onLAN, draft.Unfinished)
		}
	}
}
