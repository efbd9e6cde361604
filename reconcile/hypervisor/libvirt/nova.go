package libvirt

import (
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// leaveNova is domainxml.LeaveNova for a domain that goes to another host. It gets the displays of our own guests.
func leaveNova(text, name, uuid string, nics []hypervisor.NIC) (string, error) {
	left, err := domainxml.LeaveNova(text, name, uuid, nics)
	if err != nil || left == text {
		return left, err
	}
	return domainxml.MoveDisplaysToSockets(left)
}

// defineAfterNova prepares the document of one of Nova's domains for a host that doesn't have the domain. The document
// may date from before the migration that renamed it.
func defineAfterNova(text string, def hypervisor.Definition) (string, error) {
	left, err := leaveNova(text, def.Name, def.UUID, nil)
	if err != nil || left == text {
		return left, err
	}
	return domainxml.Rename(left, def.Name)
}
