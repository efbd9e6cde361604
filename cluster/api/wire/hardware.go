package wire

// Hardware is what an instance holds on its host.
type Hardware struct {
	Summary string   `json:"summary"`
	Cells   []int    `json:"numa_cells,omitempty" doc:"the host's cell for each of the guest's"`
	CPUs    []int    `json:"dedicated_cpus,omitempty"`
	HugeMiB int64    `json:"huge_pages_mib,omitempty"`
	Devices []string `json:"pci_devices,omitempty" doc:"addresses; a guest that has any can't move live"`
}
