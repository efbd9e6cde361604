package wire

import "time"

// ExplainFormat is the format_version of an explanation.
const ExplainFormat = "1.1"

// Explanation says why an instance is where it is and where it could go.
type Explanation struct {
	FormatVersion string    `json:"format_version"`
	Address       string    `json:"address"`
	Host          string    `json:"host,omitempty"`      // current host, if any
	HostName      string    `json:"host_name,omitempty"` // display name of Host
	Since         string    `json:"since,omitempty"`     // the action that put it on Host, with its reason
	Locked        string    `json:"locked,omitempty"`    // reason for the lock, if it is locked
	Limits        []string  `json:"limits,omitempty"`    // what the guest can't do, and why
	Change        *Change   `json:"change,omitempty"`    // planned change, if any
	Unplaced      *Unplaced `json:"unplaced,omitempty"`
	// Placement shows, for an instance that stays, where it would go if it were placed now.
	Placement *Placement `json:"placement,omitempty"`
	Messages  []Message  `json:"messages,omitempty"` // errors and warnings about it
	Outdated  []string   `json:"outdated,omitempty" doc:"as in the status of the instance"`
	// Names maps the addresses of hosts to their display names.
	Names    map[string]string `json:"names"`
	Placed   *Placed           `json:"placed,omitempty"`
	Hardware *Hardware         `json:"hardware,omitempty"`
}

// Placed is how an instance came to its host.
type Placed struct {
	At      time.Time `json:"at"`
	Request string    `json:"request,omitempty"`
	// Placement is the scheduler's decision at that time, if it was recorded. It has hosts by their names, and ranks
	// only the best few.
	Placement *Placement `json:"placement,omitempty"`
}

// Check is one line of a doctor's report.
type Check struct {
	Host   string `json:"host,omitempty"`
	Peer   string `json:"peer,omitempty"` // the other host, in a check between two
	Name   string `json:"name"`
	Status string `json:"status"` // ok, warning, failed, skipped
	Detail string `json:"detail,omitempty"`
	Fix    string `json:"fix,omitempty"` // a command that fixes the problem
}

// CheckFormat is the format_version of a report.
const CheckFormat = "1.0"

// Report holds the results of doctor's checks.
type Report struct {
	FormatVersion string  `json:"format_version"`
	Checks        []Check `json:"checks"`
}

// Failed counts the checks that failed.
func (r *Report) Failed() int {
	n := 0
	for _, c := range r.Checks {
		if c.Status == "failed" {
			n++
		}
	}
	return n
}
