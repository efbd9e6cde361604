package state

import (
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Setup is the virtual hardware that an instance's block asks for beyond its flavor, image and NICs. It is recorded
// only once a host has accepted it, so that a mistake in the spec never keeps a guest from starting. It is immutable.
type Setup struct {
	Drives     []Drive           `json:"drives,omitempty"` // in the order of their blocks
	Boot       []spec.BootDevice `json:"boot,omitempty"`   // see spec.Instance.Boots
	Properties map[string]string `json:"properties,omitempty"`
	Patch      []spec.XMLEdit    `json:"patch,omitempty"`
	IO         spec.IOLimits     `json:"io,omitzero"`     // from its flavor
	Tuning     spec.Tuning       `json:"tuning,omitzero"` // likewise
	// Security comes from its flavor and properties, but a TPM stays when they stop asking.
	Security spec.BootSecurity `json:"security,omitzero"`
	// SMBIOSUUID is that of its block.
	SMBIOSUUID string `json:"smbios_uuid,omitempty"`
	// Devices are those of its block.
	Devices []spec.Device `json:"devices,omitempty"`
	// VolumeIO has the limits of its volumes. It needs levelDefaults.
	VolumeIO []VolumeIO `json:"volume_io,omitempty"`
}

// VolumeIO is the iotune block of a volume. It stays, with no limits, once that is removed: only then is it known that
// the limits in an adopted guest's definition are novaplan's.
type VolumeIO struct {
	Volume spec.Address  `json:"volume"`
	IO     spec.IOLimits `json:"io,omitzero"`
}

// LimitsOf returns the limits of a volume, and whether it has ever had any in this guest. s may be nil.
func (s *Setup) LimitsOf(volume spec.Address) (_ spec.IOLimits, isTuned bool) {
	for _, v := range s.OrNone().VolumeIO {
		if v.Volume == volume {
			return v.IO, true
		}
	}
	return spec.IOLimits{}, false
}

// Drive is a CD-ROM drive. Its medium is no disk of the instance, but a cached image in the instance's pool, which is
// looked up by its digest whenever the domain is defined.
type Drive struct {
	Slot   int       `json:"slot"`            // identifies the drive while others come and go
	Medium BuiltFrom `json:"medium,omitzero"` // zero if the drive is empty
}

// IsEmpty reports whether the drive has no medium.
func (d Drive) IsEmpty() bool { return d.Medium.Image == "" }

// Holds reports whether a drive has image as its medium. A nil image stands for none.
func (st State) Holds(d Drive, image *spec.Image) bool {
	if image == nil || d.IsEmpty() {
		return image == nil && d.IsEmpty()
	}
	return st.Compare(new(Instance).From(d.Medium), image) == SameImage
}

// OrNone returns the setup, which is empty if s is nil.
func (s *Setup) OrNone() Setup {
	if s == nil {
		return Setup{}
	}
	return *s
}

// PinsCPUs reports whether the XML patch chooses CPUs of the host. Such a guest isn't confined to the shared ones.
func (s *Setup) PinsCPUs() bool {
	return s != nil && slices.ContainsFunc(s.Patch, func(e spec.XMLEdit) bool {
		return strings.Contains(e.Set, "cpuset") || strings.Contains(e.XML, "cpuset")
	})
}

// Equal reports whether two setups ask for the same. Either may be nil.
func (s *Setup) Equal(other *Setup) bool {
	a, b := s.OrNone(), other.OrNone()
	return slices.Equal(a.Drives, b.Drives) && slices.Equal(a.Boot, b.Boot) &&
		maps.Equal(a.Properties, b.Properties) && slices.Equal(a.Patch, b.Patch) && a.IO == b.IO &&
		a.Tuning == b.Tuning && a.Security == b.Security && a.SMBIOSUUID == b.SMBIOSUUID &&
		slices.Equal(a.Devices, b.Devices) && slices.Equal(a.VolumeIO, b.VolumeIO)
}

// WithSetup returns a copy of the instance that has s as its setup.
func (in *Instance) WithSetup(s *Setup) *Instance {
	next := *in
	next.Setup = s
	if s.Equal(nil) {
		next.Setup = nil
	}
	return &next
}

// IsBlank reports whether the instance began with an empty root disk.
func (in *Instance) IsBlank() bool { return in.Image == "" && in.Found == nil && !in.IsVolumeBacked() }

// PropertiesWith returns the properties that shape the instance's hardware. image is its source image, or nil if the
// spec has none.
func (in *Instance) PropertiesWith(image *spec.Image) map[string]string {
	setup := in.Setup.OrNone()
	return setup.Security.Over(spec.MergeProperties(in.InheritedProperties(image), setup.Properties))
}

// TPM returns the TPM whose state novaplan looks after. That of an adopted guest or an xml_patch is none.
func (in *Instance) TPM() spec.TPM {
	if in == nil || in.Setup == nil {
		return spec.TPM{}
	}
	return in.Setup.Security.TPM
}

// StaysWithoutTPM reports whether the instance has no TPM, and at most its image asks for one. A TPM keeps a guest from
// being evacuated, so an image gives one only to the guests that are built from it afterwards. flavor may be nil.
func (in *Instance) StaysWithoutTPM(want *spec.Instance, flavor *spec.Flavor) bool {
	recorded := spec.Instance{XMLPatch: in.Setup.OrNone().Patch}
	return in.TPM().IsZero() && !recorded.PatchesTPM() && want.Properties[spec.PropertyTPMVersion] == "" &&
		flavor.Extras()["hw:tpm_version"] == ""
}

// InheritedProperties is PropertiesWith without those of the instance's own block.
func (in *Instance) InheritedProperties(image *spec.Image) map[string]string {
	switch {
	case in.IsVolumeBacked():
		return in.BootImage.Properties
	case image != nil && !in.KeepsProperties:
		return image.Properties
	}
	return in.ImageProperties
}

// renamed returns the setup with the current addresses of its media and volumes.
func (s *Setup) renamed(now func(spec.Address) spec.Address) *Setup {
	if s == nil {
		return nil
	}
	next := *s
	next.Drives = slices.Clone(s.Drives)
	for i := range next.Drives {
		next.Drives[i].Medium.Image = now(next.Drives[i].Medium.Image)
	}
	next.VolumeIO = slices.Clone(s.VolumeIO)
	for i := range next.VolumeIO {
		next.VolumeIO[i].Volume = now(next.VolumeIO[i].Volume)
	}
	return &next
}
