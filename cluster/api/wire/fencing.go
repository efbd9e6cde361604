package wire

import "time"

// FenceRequest asks to fence a host, or to take it back.
type FenceRequest struct {
	Address  string `json:"address" maxLength:"1024" doc:"of the host"`
	ByHand   bool   `json:"by_hand,omitempty" doc:"the caller has switched the host, so no device is used"`
	IfSilent bool   `json:"if_silent,omitempty" doc:"don't fence a host that gives a sign of life; by_hand implies it"`
	// NoAutostart is for fence alone.
	NoAutostart bool `json:"no_autostart,omitempty" doc:"the host can't start its guests again, so those with autostart may run elsewhere"`
	// By names the user. It is accepted only from an in-process command; other callers are recorded as authenticated.
	By string `json:"by,omitempty" maxLength:"256"`
}

// Fencing is the progress of a host from its silence to its return.
type Fencing struct {
	Stage string      `json:"stage" enum:"suspect,fencing,fenced,returning"`
	Since time.Time   `json:"since"`
	Waits string      `json:"waits,omitempty" doc:"why the host doesn't get further"`
	Steps []FenceStep `json:"steps" doc:"the latest ones, the oldest first"`
}

// FenceStep is a step of a Fencing, with its evidence.
type FenceStep struct {
	At       time.Time `json:"at"`
	Stage    string    `json:"stage"`
	Evidence string    `json:"evidence"`
	By       string    `json:"by"`
}

// FenceDevice is a power switch or the lease of a host, as last checked.
type FenceDevice struct {
	Name    string    `json:"name"`
	Level   int       `json:"level,omitempty" doc:"absent for the lease, which is tried last"`
	State   string    `json:"state" enum:"works,fails,unchecked"`
	Since   time.Time `json:"since,omitzero" required:"false" doc:"when checks began to have this result"`
	Problem string    `json:"problem,omitempty"`
}

// FenceStage returns the stage of the host's fencing, or "up" if there is none.
func (h *Host) FenceStage() string {
	if h.Fencing == nil {
		return "up"
	}
	return h.Fencing.Stage
}

// IsSilent reports whether the host gave no sign of life when it was last observed.
func (h *Host) IsSilent() bool {
	return h.State == "unreachable" && h.Spoke == "" && h.FailedDriver == ""
}
