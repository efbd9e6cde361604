package state

// HardwareVersion numbers the defaults from which novaplan builds a guest's virtual machine. A guest keeps the version
// of its create, so that no release changes its hardware. Zero is the first version, and that of adopted guests.
type HardwareVersion uint8

// HardwareRoomy is the version of guests that are created from LevelRealSize on.
const HardwareRoomy HardwareVersion = 1

// HardwareSCSITargets is the version of guests that are created from LevelDrift on. It differs only on LSI's SAS
// controllers and VMware's, where each disk is a target of its own and, if Linux needs that, has a WWN.
const HardwareSCSITargets HardwareVersion = 2

// NewHardwareVersion returns the version for a guest that is created now. An empty record gets the newest level.
func (st State) NewHardwareVersion() HardwareVersion {
	switch {
	case st.Level == 0 || st.Level >= LevelDrift:
		return HardwareSCSITargets
	case st.Level >= LevelRealSize:
		return HardwareRoomy
	}
	return 0
}

// HasNewHardware reports whether the guest was created with the defaults of HardwareRoomy or later ones.
func (in *Instance) HasNewHardware() bool { return in.HardwareVersion >= HardwareRoomy }
