package observed

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/advise"
)

// Lapse is a libvirt network, or a pool that mounts its storage, that its host doesn't start by itself. It isn't
// novaplan's, so only its owner may change that.
type Lapse struct {
	Kind      string // "net" or "pool", as virsh's commands begin
	Name      string // in libvirt
	Path      string // of a pool
	Inactive  bool   // it is stopped already
	Transient bool   // it has no definition
}

// String describes the lapse as a clause.
func (l Lapse) String() string {
	subject := "libvirt network " + l.Name
	if l.Kind == "pool" {
		subject = fmt.Sprintf("libvirt pool %s, which mounts %s,", l.Name, l.Path)
	}
	switch {
	case l.Inactive:
		return subject + " is not started"
	case l.Transient:
		return subject + " is transient, and won't return after a reboot"
	}
	return subject + " has no autostart, and won't return after a reboot"
}

// Fix returns the command that mends it on the host with that URI.
func (l Lapse) Fix(uri string) string {
	virsh := func(verb, operand string) string {
		return fmt.Sprintf("virsh -c %s %s-%s %s", advise.Quote(uri), l.Kind, verb, advise.Quote(operand))
	}
	autostart := virsh("autostart", l.Name)
	switch {
	case l.Inactive:
		return virsh("start", l.Name) + " && " + autostart
	case l.Transient:
		return virsh("dumpxml", l.Name) + " | " + virsh("define", "/dev/stdin") + " && " + autostart
	}
	return autostart
}

// LapseOfNetwork returns the lapse of the libvirt network with a name, or nil. h may be nil.
func (h *Host) LapseOfNetwork(name string) *Lapse {
	for i := 0; h != nil && i < len(h.LapsingNetworks); i++ {
		if h.LapsingNetworks[i].Name == name {
			return &h.LapsingNetworks[i]
		}
	}
	return nil
}

// ComingLapses returns the active networks and pools that a cluster's guests on the host will lack after its reboot.
func (h *Host) ComingLapses(cluster string) (all []Lapse) {
	for _, l := range h.LapsingNetworks {
		if !l.Inactive && slices.ContainsFunc(h.Domains, func(d Domain) bool {
			return cluster != "" && d.Cluster == cluster &&
				slices.ContainsFunc(d.Plugs, func(p Plug) bool { return h.networkOf(p) == l.Name })
		}) {
			all = append(all, l)
		}
	}
	return append(all, h.LapsingPools...)
}

// networkOf returns the libvirt network that a NIC is plugged into, or that makes its bridge. It may be "".
func (h *Host) networkOf(p Plug) string {
	if p.Kind == "libvirt" {
		return p.Source
	}
	for _, link := range h.Links {
		if link.Device == p.Source && link.Network != "" && p.Kind == "bridge" {
			return link.Network
		}
	}
	return ""
}
