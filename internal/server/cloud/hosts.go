package cloud

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Host is a host as clients see it: Nova's hypervisor and its compute service in one.
type Host struct {
	*spec.Host
	Mode     spec.Mode // see state.State.ModeOf
	ZoneName string
	Up       bool
	LastSeen time.Time
	// Disabled is set if it takes no servers, because of its mode or because a client has said so.
	Disabled       bool
	DisabledReason string

	Inventory state.Inventory
	Size      state.Usage // including reservations, before overcommit
	Used      state.Usage // including reservations and foreign guests, as Nova counts
}

// Hosts returns the fleet's hosts. Only admins may be shown them.
func (v *View) Hosts() []*Host {
	all := make([]*Host, len(v.Spec().Hosts))
	for i := range all {
		all[i] = v.HostOf(&v.Spec().Hosts[i])
	}
	return all
}

// HostOf returns the host of a block.
func (v *View) HostOf(block *spec.Host) *Host {
	h := &Host{Host: block, Mode: v.State.ModeOf(block), ZoneName: v.ZoneOf(block)}
	if recorded, ok := v.State.Hosts.Get(string(h.Address)); ok {
		h.Inventory, h.Used = recorded.Inventory, recorded.Used
	}
	if seen := v.Observed.Hosts[h.Address]; seen != nil {
		h.Up, h.LastSeen = seen.Reachable && h.Mode != spec.ModeFenced, seen.LastSeen
	}
	if o := v.State.Disabled(h.Address); o != nil {
		h.Disabled, h.DisabledReason = true, o.Override.Reason
	}
	if mode := modeInFolder(block); mode != spec.ModeActive {
		h.Disabled, h.DisabledReason = true, cmp.Or(h.DisabledReason, fmt.Sprintf("mode = %q in the folder", mode))
	}
	limits := state.Limits(v.State.Desired, h.Address, &h.Inventory)
	reserved := state.Usage{VCPUs: h.ReservedCPUs, MemoryMiB: int64(h.ReservedMemory), DiskMiB: int64(h.ReservedDisk)}
	h.Size = reserved.Plus(state.Usage{VCPUs: limits.VCPUs, MemoryMiB: limits.MemoryMiB, DiskMiB: limits.DiskMiB})
	foreign := h.Inventory.Foreign
	foreign.Instances = 0
	dedicated, held := v.State.DedicatedOn(h.Address, &h.Inventory)
	h.Size, h.Used = h.Size.Plus(dedicated), h.Used.Plus(reserved).Plus(foreign).Plus(held)
	return h
}

// modeInFolder returns the mode that a host has apart from any fencing in the record.
func modeInFolder(h *spec.Host) spec.Mode { return state.State{}.ModeOf(h) }

// Capability returns one of the host's capabilities, as its block states it or else as it reports it.
func (h *Host) Capability(name string) string {
	return cmp.Or(h.Capabilities[name], h.Inventory.Capabilities[name])
}

// InFolder refuses a change that only the host's block can make. change completes "to ...".
func (v *View) InFolder(h *spec.Host, change string) error {
	e := v.ownedByFolder(h.Address, cmp.Or(h.ModeAt, h.Source))
	e.Message = "Edit the spec to " + change + ". " + e.Message
	return e
}

// SetHostEnabled lets a host take servers, or keeps them away as a cordon does. reason is for disabling.
func (v *View) SetHostEnabled(ctx context.Context, name string, enabled bool, reason string) error {
	if reason != "" {
		if err := CheckPlainName("disabled_reason", strings.TrimSpace(reason)); err != nil {
			return err
		}
	}
	return v.Edit(ctx, func() ([]state.Put, error) {
		block, err := v.HostNamed(name)
		if err != nil {
			return nil, err
		}
		if mode := modeInFolder(block); enabled && mode != spec.ModeActive {
			return nil, v.InFolder(block, fmt.Sprintf("enable %s, whose mode is %q", name, mode))
		}
		p := v.NewUniqueObject("", state.KindService, name)
		if o := v.State.Disabled(block.Address); o != nil {
			p = o.Edit()
		} else if enabled {
			return nil, nil
		}
		p.Override = &state.Override{Hosts: []state.HostRef{state.RefTo(block)}, Reason: strings.TrimSpace(reason)}
		p.Delete, p.Action = enabled, "enabled through the API"
		if !enabled {
			p.Action = strings.TrimSuffix("disabled through the API: "+p.Override.Reason, ": ")
		}
		return []state.Put{p}, nil
	})
}
