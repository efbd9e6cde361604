package wire

// CapacityFormat is the format_version of a Capacity.
const CapacityFormat = "1.0"

// Capacity says how many more instances fit.
type Capacity struct {
	FormatVersion string           `json:"format_version"`
	Pool          string           `json:"pool" doc:"the directory in which their disks are counted"`
	Flavors       []FlavorCapacity `json:"flavors"`
	Survival      Survival         `json:"survival"`
	Warnings      []Message        `json:"warnings"`
}

// FlavorCapacity is the room for one flavor, if no other is added.
type FlavorCapacity struct {
	Flavor      string `json:"flavor"`
	Zone        string `json:"zone,omitempty" doc:"absent for the whole fleet"`
	Now         int    `json:"now"`
	OneHostLost int    `json:"one_host_lost" doc:"after the guests of the worst host have gone elsewhere"`
	WorstHost   string `json:"worst_host,omitempty"`
}

// Survival says whether the guests of any one lost host, or zone, would find a place.
type Survival struct {
	Loss    string   `json:"loss" enum:"host,zone"`
	Checked int      `json:"checked"`
	Failing []string `json:"failing" doc:"names of the hosts or zones whose guests could not be placed"`
	Bound   int      `json:"bound" doc:"guests that aren't counted, because they are bound to their host or zone"`
	Local   int      `json:"local" doc:"guests that are counted, but would need a backup because their disks are local"`
}
