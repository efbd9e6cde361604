package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Host is a host of the spec, or one that left the spec and is still in the record.
type Host struct {
	Ordinal   int            // its index in Hosts.All and in a placement.Fleet
	Spec      *spec.Host     // nil if it left the spec
	Recorded  *state.Host    // nil if it is new
	Observed  *observed.Host // nil if it was not observed
	Reachable bool           // it answers, is the expected machine, and belongs to no other cluster
	Refusal   string         // why nothing is placed on it, or ""
	Zone      string
	Stage     state.FenceStage

	mode spec.Mode
}

// Address returns the address of the host's block.
func (h *Host) Address() spec.Address {
	if h.Spec != nil {
		return h.Spec.Address
	}
	return h.Recorded.Address
}

// Name returns the name by which messages call the host.
func (h *Host) Name() string {
	switch {
	case h.Spec != nil && h.Spec.Name != "":
		return h.Spec.Name
	case h.Recorded != nil && h.Recorded.Name != "":
		return h.Recorded.Name
	}
	return h.Address().Short()
}

// CommandArgument names the host on a command line. A host that left the spec is known only by its address.
func (h *Host) CommandArgument() string {
	if h.Spec != nil {
		return h.Name()
	}
	return "'" + string(h.Address()) + "'"
}

// Inventory returns the observed inventory, else the recorded one, else an empty one.
func (h *Host) Inventory() *state.Inventory {
	switch {
	case h.Observed != nil && h.Observed.Reachable:
		return &h.Observed.Inventory
	case h.Recorded != nil:
		return &h.Recorded.Inventory
	}
	return &state.Inventory{}
}

// Gaps returns the capabilities that the host was observed to lack.
func (h *Host) Gaps() observed.Gaps {
	if h.Observed == nil {
		return observed.Gaps{}
	}
	return h.Observed.Gaps
}

// HasFailedDriver reports whether the host is on, but can't be read because a driver of libvirt doesn't work.
func (h *Host) HasFailedDriver() bool { return h.Observed != nil && h.Observed.FailedDriver != "" }

// Mode returns the host's mode; see state.State.ModeOf. A host that left the spec counts as active.
func (h *Host) Mode() spec.Mode { return cmp.Or(h.mode, spec.ModeActive) }

// AsFenced returns a copy of the host as it would be after a server has fenced it.
func (h *Host) AsFenced() *Host {
	dead := *h
	dead.mode, dead.Stage = spec.ModeFenced, state.HostFenced
	return &dead
}

// IsDeclaredFenced reports whether the host's block has mode = "fenced", whatever its Stage.
func (h *Host) IsDeclaredFenced() bool { return state.IsDeclaredFenced(h.Spec) }

// FencedAt returns the line that declares the host to be fenced, if one does.
func (h *Host) FencedAt() spec.Source {
	if h.IsDeclaredFenced() {
		return h.Spec.ModeAt
	}
	return spec.Source{}
}

// OfferFence returns a sentence with the command that fences a silent host.
func (h *Host) OfferFence(st state.State) string {
	if len(st.FenceDevices(h.Spec)) == 0 {
		return "Or, once it is off, run " + advise.Command("fence %s -by-hand", h.Name()) + "."
	}
	return "Or fence it: " + advise.Command("fence %s", h.Name()) + "."
}

// AdviseUnfence returns the sentence that says how a fenced host is taken back.
func (h *Host) AdviseUnfence() string {
	switch {
	case h.Stage != state.HostFenced:
		return `Set mode = "active" when the host is back.`
	case h.IsDeclaredFenced():
		return fmt.Sprintf("To take the host back, apply mode = \"active\" and run %s.",
			advise.Command("unfence %s", h.Name()))
	}
	return fmt.Sprintf("%s takes the host back.", advise.Command("unfence %s", h.Name()))
}

// IsOutOfReach reports whether nothing can be done to the host's guests. Refusal gives the reason.
func (h *Host) IsOutOfReach() bool { return !h.Reachable || h.Mode() == spec.ModeFenced }

// Cores returns the cores of a host of the spec, including the reserved ones, or 0 if that is unknown.
func (h *Host) Cores() int {
	if h.Spec.Capacity != nil && h.Spec.Capacity.VCPUs > 0 {
		return h.Spec.Capacity.VCPUs
	}
	return h.Inventory().VCPUs
}

// HasPool reports whether the host has a pool in that directory. Not every host has every pool, even a shared one.
func (h *Host) HasPool(pool state.Pool) bool {
	return slices.ContainsFunc(h.Inventory().Pools, func(own state.PoolInventory) bool {
		return (state.Pool{Path: own.Path}).Dir() == pool.Dir()
	})
}

// DescribePool names a pool for a message, together with its host unless it is shared.
func DescribePool(p state.Pool, h *Host) string {
	if p.Shared {
		return p.Dir()
	}
	return fmt.Sprintf("%s of %s", p.Dir(), h.Name())
}

// LastAlive returns when a lost host was last known to be alive. If nobody has seen it fall silent, that is now.
func (h *Host) LastAlive(given *input.Given) time.Time {
	last := given.Now
	for _, step := range slices.Backward(given.State.FencingOf(h.Spec).Steps) {
		if step.Stage == state.HostUp || step.Stage == state.HostReturning {
			break
		}
		last = step.At
	}
	if o := h.Observed; o != nil && !o.HasSpoken() && !o.LastSeen.IsZero() && o.LastSeen.Before(last) {
		return o.LastSeen
	}
	return last
}
