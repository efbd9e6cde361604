package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Shape is what makes a guest's machine besides its size, its properties and its NICs. It needs levelDefaults.
type Shape struct {
	Machine string `json:"machine,omitempty"`
	// Clock is "utc" or "localtime" if something other than the properties has chosen that.
	Clock       string            `json:"clock,omitempty"`
	ExtraSpecs  map[string]string `json:"extra_specs,omitempty"` // all of them, also those that a restore leaves out
	MaxVCPUs    int               `json:"max_vcpus,omitempty"`
	MaxRAM      spec.MiB          `json:"max_ram,omitempty"`
	Display     spec.Display      `json:"display,omitempty"`
	ConfigDrive spec.ConfigDrive  `json:"config_drive,omitzero"`
	// Disks has the volumes and data disks in the order in which the guest finds them.
	Disks []ShapedDisk `json:"disks,omitempty"`
	// LeftOut names what else the guest had, each as a noun phrase. A copy doesn't get it, because it would grant
	// something, belongs to a host, or can't be written in a block.
	LeftOut []string `json:"left_out,omitempty"`
}

// ShapedDisk says where a guest finds a disk.
type ShapedDisk struct {
	Name   string `json:"name"` // see Instance.BackedUpDisks
	Serial string `json:"serial,omitempty"`
	Bus    string `json:"bus,omitempty"` // "" is virtio
}

// ClockOffset is the path at which an xml_patch chooses between UTC and local time.
const ClockOffset = "/domain/clock/@offset"

// Shaped completes the description of a guest with all that the record knows of its hardware. document is the
// Found.Document of an adopted guest.
func (st State) Shaped(g BackupGuest, in *Instance, document []byte) BackupGuest {
	want, setup := cmp.Or(st.Desired.Index.Instances[in.Address], &spec.Instance{}), in.Setup.OrNone()
	g.NoConfigDrive, g.SMBIOSUUID = want.ConfigDrive.Type == spec.NoConfigDrive, setup.SMBIOSUUID
	g.Buses = in.busesBySerial()
	if st.Level < levelDefaults {
		return g
	}
	g.Shape = &Shape{Machine: in.Machine, Display: want.Display, ExtraSpecs: map[string]string{}}
	s := g.Shape
	switch flavor := st.Desired.Index.FlavorOfGuest(in.Address, in.Flavor); {
	case in.Found != nil:
		g.readFound(in, document)
	case flavor == nil:
		s.leaveOut("the extra specs of %s, which had left the spec", in.Flavor.Local())
	default:
		maps.Copy(s.ExtraSpecs, flavor.ExtraSpecs)
		s.MaxVCPUs, s.MaxRAM = flavor.MaxVCPUs, flavor.MaxRAM
	}
	maps.Copy(s.ExtraSpecs, spec.LimitSpecs(setup.IO, setup.Tuning))
	if len(s.ExtraSpecs) == 0 {
		s.ExtraSpecs = nil
	}
	if in.Found == nil && !g.NoConfigDrive && want.ConfigDrive.Type != spec.Ignition { // Ignition's is the user data.
		s.ConfigDrive = want.ConfigDrive
	}
	s.addVolumes(in)
	s.addSetup(setup)
	s.addNICs(in.NICs, want)
	if len(in.UserData) > 0 {
		s.leaveOut("its user_data")
	}
	if len(want.Metadata) > 0 {
		s.leaveOut("its metadata")
	}
	return g
}

// busesBySerial returns BackupGuest.Buses, which is nil if all volumes are on virtio.
func (in *Instance) busesBySerial() (buses map[string]string) {
	for _, d := range in.Disks {
		if d.Volume.Bus == "" {
			continue
		}
		if buses == nil {
			buses = map[string]string{}
		}
		buses[d.Volume.Serial] = d.Volume.Bus
	}
	return buses
}

func (s *Shape) leaveOut(format string, args ...any) {
	if what := fmt.Sprintf(format, args...); !slices.Contains(s.LeftOut, what) {
		s.LeftOut = append(s.LeftOut, what)
	}
}

func (s *Shape) addVolumes(in *Instance) {
	bySlot := func(a, b Disk) int { return a.Volume.Slot - b.Volume.Slot }
	for _, d := range slices.SortedStableFunc(slices.Values(in.AttachedVolumes()), bySlot) {
		name := string(d.Volume.Address.Local())
		s.Disks = append(s.Disks, ShapedDisk{Name: name, Serial: d.Volume.Serial, Bus: d.Volume.Bus})
		if d.Volume.ReadOnly {
			s.leaveOut("read_only of %s", name)
		}
	}
}

func (s *Shape) addSetup(setup Setup) {
	for _, e := range setup.Patch {
		if e.Set == ClockOffset && (e.Value == "utc" || e.Value == "localtime") {
			s.Clock = e.Value
		} else { // Its text may hold a secret.
			s.leaveOut("the xml_patch of %s", e.Add+e.Replace+e.Remove+e.Set)
		}
	}
	for _, d := range setup.Devices {
		s.leaveOut("the device %q, %s of its host", d.Name, d)
	}
	for _, v := range setup.VolumeIO {
		if !v.IO.IsZero() {
			s.leaveOut("the iotune of %s", v.Volume.Local())
		}
	}
	for _, d := range setup.Drives {
		s.leaveOut("the cdrom with %s", cmp.Or(d.Medium.Image.Local(), "no medium"))
	}
	if slices.ContainsFunc(setup.Boot, func(d spec.BootDevice) bool { return d != spec.BootDisk }) {
		s.leaveOut("the boot_order %s", setup.Boot)
	}
}

// addNICs names what lets a NIC send more than its own address.
func (s *Shape) addNICs(nics []NIC, want *spec.Instance) {
	for _, n := range want.NICs {
		if n.PortSecurity == spec.PortSecurityOff {
			s.leaveOut("port_security = false of %s", n.Name)
		}
	}
	for _, n := range nics {
		for _, setting := range [][2]string{{"allowed_addresses", n.Allowed}, {"allow", n.Allow},
			{"extra_ips", n.Extra}} {
			if setting[1] != "" {
				s.leaveOut("%s of %s (%s)", setting[0], n.Name, setting[1])
			}
		}
	}
}
