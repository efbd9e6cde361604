package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// AddressRules tell whether a plan would give out an IP address that is free in its network block.
type AddressRules = port.Rules

// AddressUse is an IP address that an instance or port has or wants on a network.
type AddressUse = port.Use

// NewAddressRules returns the rules for the networks of s, the spec of the whole fleet. obs must not be nil.
func NewAddressRules(st state.State, s *spec.Spec, obs *observed.Fleet) *AddressRules {
	return port.NewRules(st, s, obs)
}
