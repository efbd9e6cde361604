package state

// HardwareVersion numbers the defaults from which novaplan builds a guest's virtual machine. A guest keeps the version
// of its create, so that no release changes its hardware. Zero is the first version, and that of adopted guests.
type HardwareVersion uint8

// HardwareRoomy is the second version.
const HardwareRoomy HardwareVersion = 1

// HardwareSCSITargets is the version of new guests. It differs from HardwareRoomy only on LSI's SAS controllers and
// VMware's, where each disk is a target of its own and, if Linux needs that, has a WWN.
const HardwareSCSITargets HardwareVersion = 2

// HasNewHardware reports whether the guest was created with the defaults of HardwareRoomy or later ones.
func (in *Instance) HasNewHardware() bool { return in.HardwareVersion >= HardwareRoomy }
