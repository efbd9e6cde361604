package wire

// ViewersHeader, in the response to a VNC connection, names the users who already have that display open. Most VNC
// clients ask for exclusive access, which disconnects the others.
const ViewersHeader = "Novaplan-Viewers"

// Consoles lists the consoles of an instance.
type Consoles struct {
	Host     string          `json:"host" doc:"name of the instance's host"`
	Consoles []ConsoleStatus `json:"consoles"`
}

// ConsoleStatus describes one console and its users.
type ConsoleStatus struct {
	Kind      string   `json:"kind" enum:"serial,vnc,spice"`
	Viewers   []string `json:"viewers" doc:"who has it open, other than the given viewer"`
	Connected bool     `json:"connected,omitempty" doc:"the given viewer has it open"`
	Error     string   `json:"error,omitempty" doc:"why the given viewer's last connection failed"`
}
