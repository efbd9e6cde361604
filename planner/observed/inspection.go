package observed

import "github.com/novaplan/novaplan/cluster/state"

// Inspection is a closer look at a domain that is adopted or is to be; see hypervisor.Found.
type Inspection struct {
	Error string // why the domain couldn't be inspected; nothing else is set then
	// Generation is that of the recorded instance before the host was read, or 0 if there was none.
	Generation uint64

	Found                        state.Found
	OS                           string
	VirtType, Arch, Machine, CPU string
	Disks                        []state.Disk      // without their pools; the boot disk is first
	Missing                      []string          // paths of disks that aren't there
	Models                       map[string]string // of its NICs, by MAC
	VLANs                        map[string]int    // the tag of each NIC, by MAC
	MTUs                         map[string]int    // of the NICs that state one, by MAC
	Managers                     []Manager
}

// Manager is another tool that has left its mark on a domain.
type Manager struct {
	Name    string
	Forbids bool // the domain must not be adopted
	Advice  string
}
