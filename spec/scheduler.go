package spec

import (
	"errors"
	"time"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec/hardware"
)

// Scheduler is the placement policy of the fleet.
type Scheduler struct {
	Preset       string             `json:"preset,omitempty"`  // "" (novaplan's own) or "nova"
	Filters      []string           `json:"filters,omitempty"` // nil: the preset's
	Multipliers  map[string]float64 `json:"multipliers,omitempty"`
	Ratios       Ratios             `json:"ratios,omitzero"`
	MaxIOOps     int                `json:"max_io_ops_per_host,omitempty"`    // 0: 8
	MaxInstances int                `json:"max_instances_per_host,omitempty"` // 0: 50
	Source       Source             `json:"source,omitzero"`

	// OwnFilters and OwnWeighers are written in the spec. They follow the built-in ones, in this order.
	OwnFilters  []Filter  `json:"filter,omitempty"`
	OwnWeighers []Weigher `json:"weigher,omitempty"`
	// External is the URL of a program that is asked for verdicts and weights, or "".
	External string `json:"external,omitempty"`
	// ExternalTimeout is how long that program may take for one plan; 0 means DefaultExternalTimeout.
	ExternalTimeout time.Duration `json:"external_timeout,omitempty"`

	// MakeRoom lets every plan move other guests aside for a drain, an evacuation or a create.
	MakeRoom  bool       `json:"make_room,omitempty"`
	Survive   *Survive   `json:"survive,omitempty"`   // nil: not checked
	Rebalance *Rebalance `json:"rebalance,omitempty"` // nil: only on request

	PCIAliases []hardware.Alias `json:"pci_alias,omitempty"`
}

// HasOwn reports whether the policy has anything but built-in filters and weighers.
func (s *Scheduler) HasOwn() bool {
	return len(s.OwnFilters)+len(s.OwnWeighers) > 0 || s.External != "" || s.ExternalTimeout != 0
}

// Filter is a filter that a spec defines.
type Filter struct {
	Name      string `json:"name"`
	Condition Expr   `json:"condition"`               // true for the hosts that it keeps
	Message   Expr   `json:"error_message,omitempty"` // why it rejects a host; nil for a message that shows the values
	Source    Source `json:"source,omitzero"`
}

// Weigher is a weigher that a spec defines.
type Weigher struct {
	Name       string  `json:"name"`
	Value      Expr    `json:"value"` // a host's raw weight
	Multiplier float64 `json:"multiplier"`
	Source     Source  `json:"source,omitzero"`
}

// ExternalName is the name of the filter and of the weigher that stand for the external scheduler.
const ExternalName = "external"

// The limits of a scheduler block.
const (
	MaxOwnRules            = 64   // own filters, and likewise own weighers
	MaxMultiplier          = 1e12 // keeps sums of weights within the precision of a float64
	MaxRawWeight           = 1e15 // up to here a float64 tells whole numbers apart
	DefaultExternalTimeout = 5 * time.Second
	MaxExternalTimeout     = time.Minute // approvals wait for each other, and so for the external scheduler
)

// externalURL matches a scheme, a host with an optional port, and any printable rest.
var externalURL = lazy.Regexp(`^https?://([\w.-]+|\[[[:xdigit:]:.]+\])(:\d{1,5})?([/?][[:graph:]]*)?$`)

// CheckExternalURL returns an error if text can't be the URL of an external scheduler. The error doesn't quote text.
func CheckExternalURL(text string) error {
	switch {
	case WithoutLogins(text) != text:
		return errors.New("it can't have a login, which the record would keep readable")
	case len(text) > 2048 || !externalURL().MatchString(text):
		return errors.New(`it must be an http or https URL, such as "http://127.0.0.1:8790/"`)
	}
	return nil
}

var ruleName = lazy.Regexp(`^[A-Za-z][\w-]*$`)

// IsRuleName reports whether a text has the form of a filter's or weigher's name.
func IsRuleName(name string) bool { return len(name) <= 63 && ruleName().MatchString(name) }

// IsBuiltInRule reports whether a built-in filter or weigher has that name. Explanations know both by their names
// alone, so a spec can't use it for either.
func IsBuiltInRule(name string) bool {
	switch name {
	case "retry", "host", "availability_zone", "compute", "pool", "network", "compatibility", "compute_capabilities",
		"image_properties", "aggregate_instance_extra_specs", "ram", "disk", "volume", "core", "io_ops",
		"num_instances", "server_group_affinity", "server_group_anti_affinity", "same_host", "different_host",
		"cpu", "soft_affinity", "soft_anti_affinity", "build_failure", ExternalName:
		return true
	}
	return false
}
