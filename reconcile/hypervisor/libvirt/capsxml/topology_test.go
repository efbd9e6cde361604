package capsxml

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/spec/hardware"
)

func TestTopology(t *testing.T) {
	h, err := ParseHost(`<capabilities><host><topology><cells num='2'>
	  <cell id='8'><memory unit='KiB'>4096</memory><cpus>
	    <cpu id='4' socket_id='2' siblings='4'/><cpu id='5' socket_id='3' siblings='5'/></cpus></cell>
	  <cell id='0'><memory unit='KiB'>8192</memory>
	    <pages unit='KiB' size='4'>1024</pages><pages unit='KiB' size='2048'>2</pages><cpus>
	    <cpu id='0' socket_id='1' siblings='0,2'/><cpu id='1' socket_id='1' siblings='1'/>
	    <cpu id='2' socket_id='1' siblings='0,2'/><cpu id='3'/></cpus></cell>
	</cells></topology></host></capabilities>`)
	small := hardware.PagePool{SizeKiB: 4, Total: 1024}
	want := &hardware.Topology{Cells: []hardware.Cell{
		{Socket: 1, Cores: []hardware.CPUSet{{0, 2}, {1}}, MemoryMiB: 8,
			Pages: []hardware.PagePool{small, {SizeKiB: 2048, Total: 2}}},
		{ID: 8, Socket: -1, Cores: []hardware.CPUSet{{4}, {5}}, MemoryMiB: 4, Pages: []hardware.PagePool{small}},
	}}
	if diff := cmp.Diff(want, h.Topology()); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

func TestParseDevice(t *testing.T) {
	const other = `<address domain='0x0000' bus='0x3b' slot='0x00' function='0x1'/>`
	for inner, want := range map[string]*hardware.Device{
		`<numa node='0'/><iommuGroup number='7'>` + other + `</iommuGroup>`: {Type: hardware.TypePCI, IOMMUGroup: 7},
		`<capability type='phys_function'>` + other + `</capability>`: {
			Type: hardware.TypeVF, Parent: "0000:3b:00.1", Cell: -1, IOMMUGroup: -1,
		},
		`<capability type='virt_functions' maxCount='7'/>`: {Type: hardware.TypePF, Cell: -1, IOMMUGroup: -1},
		`<capability type='pci-bridge'/>`:                  nil,
	} {
		got, err := ParseDevice(`<device><capability type='pci'><domain>0</domain><bus>59</bus><slot>16</slot>
		  <function>2</function><product id='0x1520'>I350</product><vendor id='0x8086'/>` + inner + `</capability></device>`)
		if want != nil {
			want.Address, want.Vendor, want.Product = "0000:3b:10.2", "8086", "1520"
		}
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", inner, err, diff)
		}
	}
}
