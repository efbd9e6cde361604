package spec

import (
	"errors"

	"github.com/novaplan/novaplan/spec/hardware"
)

// Needs returns the hardware that the flavor asks for together with a guest's image properties, or nil for none.
func (f *Flavor) Needs(properties map[string]string, aliases []hardware.Alias) (*hardware.Needs, error) {
	if _, err := f.Topology(f.VCPUs); err != nil {
		return nil, err
	}
	needs, err := hardware.Parse(f.VCPUs, int64(f.RAM), f.ExtraSpecs, properties, aliases)
	if needs != nil && (f.MaxVCPUs > f.VCPUs || f.MaxRAM > f.RAM) {
		return nil, errors.New("a guest with dedicated CPUs, NUMA cells, huge pages or PCI devices can't grow " +
			"while it runs; remove max_vcpus and max_ram")
	}
	return needs, err
}

// ShapesGuests reports whether the flavor asks for hardware of its host, or for a layout of vCPUs.
func (f *Flavor) ShapesGuests() bool {
	layout, err := f.Topology(f.VCPUs)
	return err != nil || layout != Topology{} || hardware.Asks(f.ExtraSpecs, nil)
}
