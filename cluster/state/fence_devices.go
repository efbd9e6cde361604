package state

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// FenceDevice is a means to prove that a host's guests are dead: a power switch, or the host's lease.
type FenceDevice struct {
	spec.Fence        // without an agent for the lease
	Name       string // for messages: "fence_ipmilan", "fence_apc #2" or "lease"
	FenceCheck
}

// IsLease reports whether the device is the host's lease.
func (d FenceDevice) IsLease() bool { return d.Agent == "" }

// FenceCheck is the result of reading a device while its host answered. It is recorded when it changes.
type FenceCheck struct {
	ID      string    `json:"id"`                // a digest of the device's settings and the host's URI
	Since   time.Time `json:"since,omitzero"`    // zero if it was never read
	Problem string    `json:"problem,omitempty"` // why the last check failed
	// Trusted is set if the device has told the truth about its host, and hasn't been caught out since. A switch that is
	// merely silent stays trusted.
	Trusted bool   `json:"trusted,omitempty"`
	Lease   string `json:"lease,omitempty"` // the identifier of the lease that last passed a check
}

// FenceDevices returns a host's devices in order of level, each with its last check. The lease comes last.
func (st State) FenceDevices(h *spec.Host) []FenceDevice {
	var all []FenceDevice
	fences := h.Fences()
	for i, f := range fences {
		settings := []string{h.URI, f.Agent}
		for _, name := range slices.Sorted(maps.Keys(f.Options)) {
			settings = append(settings, name, string(f.Options[name].HMAC))
		}
		d := FenceDevice{Fence: f, Name: f.Agent, FenceCheck: st.fenceCheck(h, settings...)}
		if len(fences) > 1 {
			d.Name += fmt.Sprintf(" #%d", i+1)
		}
		all = append(all, d)
	}
	if dir := st.Whole().Fencing.Leases; dir != "" {
		all = append(all, FenceDevice{spec.Fence{Level: math.MaxInt32}, "lease", st.fenceCheck(h, h.URI, dir)})
	}
	return all
}

func (st State) fenceCheck(h *spec.Host, settings ...string) FenceCheck {
	digest := sha256.Sum256(fmt.Appendf(nil, "%x", settings))
	id := fmt.Sprintf("%x", digest[:8])
	if recorded, ok := st.Hosts.Get(string(h.Address)); ok {
		if i := slices.IndexFunc(recorded.FenceChecks, func(c FenceCheck) bool { return c.ID == id }); i >= 0 {
			return recorded.FenceChecks[i]
		}
	}
	return FenceCheck{ID: id}
}

// withLeaseUnchecked returns the checks of a host that may have booted. Its guests needn't depend on its old lease.
func withLeaseUnchecked(checks []FenceCheck) []FenceCheck {
	checks = slices.Clone(checks)
	for i, c := range checks {
		if c.Lease != "" {
			checks[i] = FenceCheck{ID: c.ID, Lease: c.Lease}
		}
	}
	return checks
}

// FenceLevels groups devices that are in order of level.
func FenceLevels(devices []FenceDevice) (levels [][]FenceDevice) {
	for i, d := range devices {
		if i == 0 || d.Level != devices[i-1].Level {
			levels = append(levels, nil)
		}
		levels[len(levels)-1] = append(levels[len(levels)-1], d)
	}
	return levels
}

// FenceObstacle returns why no level of a host's devices can be expected to work, or "".
func FenceObstacle(devices []FenceDevice) (why string) {
	for _, level := range FenceLevels(devices) {
		i := slices.IndexFunc(level, func(d FenceDevice) bool { return !d.Trusted || d.Problem != "" })
		if i < 0 {
			return ""
		}
		why = cmp.Or(why, level[i].Name+": "+cmp.Or(level[i].Problem, "no server has checked it while the host answered"))
	}
	return cmp.Or(why, "it has no fence block, and the spec names no leases")
}

// NoteFenceChecks records the checks of some of a host's devices.
type NoteFenceChecks struct {
	Host   spec.Address `json:"host"`
	URI    string       `json:"uri"`
	Checks []FenceCheck `json:"checks"`
}

func (t *transition) noteFenceChecks(c *NoteFenceChecks) *Refusal {
	if refused := cmp.Or(t.requireLevel(levelTeams), t.checkMachine(c.Host, c.URI)); refused != nil {
		return refused
	}
	h := t.hostCopy(c.Host)
	h.FenceChecks = nil
	for _, d := range t.FenceDevices(t.Desired.host(c.Host)) {
		if i := slices.IndexFunc(c.Checks, func(check FenceCheck) bool { return check.ID == d.ID }); i >= 0 {
			if problem := c.Checks[i].Problem; problem != d.Problem {
				t.addEvent(Event{
					Kind: EventFencing, Address: c.Host, Message: "device: " + d.Name + ": " + cmp.Or(problem, "works again"),
					Routine: Notable,
				})
			}
			d.FenceCheck = c.Checks[i]
			d.Since = t.Time
		}
		h.FenceChecks = append(h.FenceChecks, d.FenceCheck)
	}
	t.Hosts = t.Hosts.With(string(c.Host), h)
	return nil
}
