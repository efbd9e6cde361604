package plan

import (
	"time"

	"github.com/novaplan/novaplan/spec"
)

// FailoverOptions hold what the record doesn't say about failover.
type FailoverOptions struct {
	Host   spec.Address // the only host to answer for, with the filters' objections; "" for all that have guests
	Served bool         // a server watches the hosts
	// Problems holds, by ID, the failures of fence devices that were read just now.
	Problems map[string]string
	Servers  Servers
}

// Failover says what would become of a host's guests if it died now.
type Failover struct {
	Host spec.Address
	Name string
	// Obstacles say why it would not be fenced unasked. If there are any, no guest comes back before an operator acts.
	Obstacles []string
	Guests    []GuestFailover // as it would be once the host is fenced; the highest priority first
}

// NothingToGain is the obstacle of a host that has no other, and whose guests are off or would wait.
const NothingToGain = "no running guest could come back elsewhere, so its power would not be cut"

// HasLastingObstacle reports whether the host would not be fenced unasked, even if its guests could come back.
func (f Failover) HasLastingObstacle() bool {
	return len(f.Obstacles) > 0 && f.Obstacles[0] != NothingToGain
}

// Strands reports whether a guest would not come back, although neither its disks nor a tie bind it to the host.
func (f Failover) Strands(g GuestFailover) bool {
	return g.Outcome != WaitsLocal && g.Outcome != WaitsTied && (g.To == "" || len(f.Obstacles) > 0)
}

// GuestFailover is one guest of a Failover.
type GuestFailover struct {
	Address  spec.Address
	Priority int
	Outcome  string // a ComesBack code, or a Waits code
	To       string // the name of its new host, or "" if it waits
	Detail   string
	// Passing is set if it is stranded only by work that will end: a drain, a roll, an operation or a first copy.
	Passing bool
	// FirmwareAge is the age of the copy of its UEFI variables and TPM state, if there is one. LacksFirmware is set if
	// it has either without a copy.
	FirmwareAge   time.Duration
	LacksFirmware bool
}

// The ways in which a guest comes back.
const (
	ComesBackEvacuated = "evacuated"
	ComesBackRestored  = "restored"
	ComesBackOnReplica = "on-replica"
	ComesBackRebuilt   = "rebuilt"
)
