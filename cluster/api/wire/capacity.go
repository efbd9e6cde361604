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
	Failover      []Failover       `json:"failover,omitempty" doc:"for the named host, or all with guests"`
}

// Failover says what would become of a host's guests if it died now.
type Failover struct {
	Host      string          `json:"host"`
	Name      string          `json:"name"`
	Obstacles []string        `json:"obstacles,omitempty" doc:"why it would not be fenced without an operator"`
	Total     int             `json:"total" doc:"its guests"`
	Back      int             `json:"back" doc:"those that come back once it is fenced"`
	Waiting   map[string]int  `json:"waiting,omitempty" doc:"the others, by outcome"`
	Guests    []GuestFailover `json:"guests,omitempty" doc:"only if the request names the host"`

	FirmwareAge int `json:"firmware_age_seconds,omitempty" doc:"of the oldest copy of UEFI variables or TPM state"`
	NoFirmware  int `json:"without_firmware_copy,omitempty" doc:"the guests that have either, and no copy of it"`
}

// GuestFailover is one guest of a Failover.
type GuestFailover struct {
	Address  string `json:"address"`
	Priority int    `json:"priority"`
	Outcome  string `json:"outcome" doc:"evacuated, restored, rebuilt, or a cause for waiting such as no-room"`
	To       string `json:"to,omitempty" doc:"the name of its new host; absent if it waits"`
	Detail   string `json:"detail"`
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

	OnReplica int `json:"on_replica,omitempty" doc:"guests that are counted on the host of their replica, and only there"`
}
