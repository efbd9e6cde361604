package domainxml_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/spec/hardware"
)

const tuned = `<domain><memory>3145728</memory><vcpu cpuset='8-11'>4</vcpu>
  <memoryBacking><hugepages><page size='1048576' unit='KiB' nodeset='1'/><page size='2048'/></hugepages></memoryBacking>
  <cputune><shares>7</shares><vcpupin vcpu='0' cpuset='1'/><vcpupin vcpu='1' cpuset='2-3'/>
    <vcpupin vcpu='2' cpuset='2-3'/><emulatorpin cpuset='0'/></cputune>
  <numatune><memory nodeset='0-1'/><memnode cellid='1' nodeset='1'/></numatune>
  <cpu><numa><cell id='0' memory='1048576' unit='KiB'/><cell id='1' memory='2097152' unit='KiB'/></numa></cpu>
  <devices>
    <hostdev type='usb'><source><address bus='1' device='2'/></source></hostdev>
    <hostdev type='pci'><source><address domain='0x0000' bus='0x3b' slot='0x00' function='0x1'/></source>
      <address type='pci' bus='0x05' slot='0x00'/></hostdev>
    <interface type='hostdev'><source><address type='pci' bus='0x5e' slot='0x10'/></source></interface>
  </devices></domain>`

var twoCells = hypervisor.Pinning{Assignment: &hardware.Assignment{
	Needs:    hardware.Needs{Cells: []hardware.GuestCell{{VCPUs: []int{0, 1}, Dedicated: []int{1}}, {VCPUs: []int{2, 3}}}},
	Cells:    []hardware.AssignedCell{{HostCell: 3, Pins: []int{30}, Shared: []int{31, 32}}, {Shared: []int{4, 5, 6}}},
	Emulator: []int{33},
}}

func TestBindingFollowsRepin(t *testing.T) {
	want := &hypervisor.Binding{
		CPUs: []int{1, 2, 3, 8, 9, 10, 11}, Pinned: []int{1, 2, 3}, Devices: []string{"0000:3b:00.1", "0000:5e:10.0"},
		Pages: []hypervisor.BoundPages{
			{Cells: []int{0, 1}, SizeKiB: 2048, MemoryMiB: 1024}, {Cells: []int{1}, SizeKiB: 1 << 20, MemoryMiB: 2048},
		},
	}
	check := func(text string) {
		t.Helper()
		got, err := domainxml.Decode(text)
		if diff := cmp.Diff(want, got.Binding); err != nil || diff != "" {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
	}
	check(tuned)
	text, err := domainxml.Repin(tuned, twoCells)
	want.CPUs, want.Pinned = []int{4, 5, 6, 30, 31, 32}, []int{30}
	want.Pages[0].Cells, want.Pages[1].Cells = []int{3}, []int{0}
	check(text)
	for _, part := range []string{"<shares>7<", "<emulatorpin", `<emulatorpin cpuset="33"/>`, `nodeset="0,3"`} {
		if strings.Count(text, part) != 1 {
			t.Errorf("want %s once in %s (%v)", part, text, err)
		}
	}
}

func FuzzRepin(f *testing.F) {
	f.Add(tuned)
	f.Add("<domain><vcpu/><cputune/></domain>")
	f.Fuzz(func(t *testing.T, text string) {
		_, unreadable := domainxml.Decode(text)
		for _, p := range []hypervisor.Pinning{{}, {Shared: []int{1}}, twoCells} {
			if moved, err := domainxml.Repin(text, p); err == nil && unreadable == nil {
				if _, err := domainxml.Decode(moved); err != nil {
					t.Errorf("%q became unreadable %q: %v", text, moved, err)
				}
			}
		}
	})
}
