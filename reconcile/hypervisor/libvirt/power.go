package libvirt

import (
	"context"
	"errors"
	"fmt"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// domainState is libvirt's state and the reason for it.
type domainState struct {
	state  golibvirt.DomainState
	reason int32
}

func (h *host) readState(ctx context.Context, dom golibvirt.Domain) (domainState, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (domainState, error) {
		state, reason, err := rpc.DomainGetState(dom, 0)
		return domainState{golibvirt.DomainState(state), reason}, err
	})
}

// isActive reports whether a QEMU process exists. A domain in state "crashed" has one: libvirt has kept it
// for inspection.
func (s domainState) isActive() bool {
	return s.state != golibvirt.DomainShutoff && s.state != golibvirt.DomainNostate
}

// power maps libvirt's state to the port's power state and pause reason. managedSave matters only if the domain is off.
func (s domainState) power(managedSave bool) (hypervisor.Power, string) {
	switch s.state {
	case golibvirt.DomainPaused:
		return hypervisor.PowerPaused, pauseReason(golibvirt.DomainPausedReason(s.reason))
	case golibvirt.DomainCrashed:
		return hypervisor.PowerPaused, "crashed"
	case golibvirt.DomainPmsuspended:
		return hypervisor.PowerPaused, "pmsuspended"
	case golibvirt.DomainRunning, golibvirt.DomainBlocked, golibvirt.DomainShutdown:
		return hypervisor.PowerRunning, ""
	}
	switch {
	case managedSave:
		return hypervisor.PowerSaved, ""
	case golibvirt.DomainShutoffReason(s.reason) == golibvirt.DomainShutoffCrashed:
		return hypervisor.PowerCrashed, ""
	}
	return hypervisor.PowerOff, ""
}

var pauseReasons = [...]string{
	golibvirt.DomainPausedUnknown:        "unknown",
	golibvirt.DomainPausedUser:           "user",
	golibvirt.DomainPausedMigration:      "migration",
	golibvirt.DomainPausedSave:           "save",
	golibvirt.DomainPausedDump:           "dump",
	golibvirt.DomainPausedIoerror:        "ioerror",
	golibvirt.DomainPausedWatchdog:       "watchdog",
	golibvirt.DomainPausedFromSnapshot:   "from_snapshot",
	golibvirt.DomainPausedShuttingDown:   "shutting_down",
	golibvirt.DomainPausedSnapshot:       "snapshot",
	golibvirt.DomainPausedCrashed:        "crashed",
	golibvirt.DomainPausedStartingUp:     "starting_up",
	golibvirt.DomainPausedPostcopy:       "postcopy",
	golibvirt.DomainPausedPostcopyFailed: "postcopy_failed",
	golibvirt.DomainPausedAPIError:       "api_error",
}

func pauseReason(reason golibvirt.DomainPausedReason) string {
	if reason < 0 || int(reason) >= len(pauseReasons) {
		return "unknown"
	}
	return pauseReasons[reason]
}

// StartDomain implements hypervisor.Domains.
func (h *host) StartDomain(ctx context.Context, id string) error {
	if err := h.refuseHungDisks(ctx, id); err != nil {
		return h.failRead("start domain "+id, err)
	}
	if err := h.renewLogins(ctx, id); err != nil {
		return h.failRead("start domain "+id, err)
	}
	h.closeKnownDisplayPorts(ctx, id)
	var isSaved int32
	err := h.changeDomainPatiently(ctx, "start", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		_, err := rpc.DomainCreateWithFlags(dom, 0)
		if isBindingTaken(err) {
			h.deleteStaleBindings(rpc)
			_, err = rpc.DomainCreateWithFlags(dom, 0)
		}
		if _, refused := reply.From(err); refused && followSavedDrive(rpc, dom) {
			_, err = rpc.DomainCreateWithFlags(dom, 0)
		}
		if reply.HasCode(err, golibvirt.ErrOperationFailed) {
			isSaved, _ = rpc.DomainHasManagedSaveImage(dom, 0) // Without an answer, there is no advice.
		}
		return err
	})
	if errors.Is(err, hypervisor.ErrRefused) && isSaved == 1 {
		return fmt.Errorf("%w; if the host was upgraded and can't load the saved memory any more, "+
			"`virsh managedsave-remove %s` there discards it, as a power cut would", err, id)
	}
	return err
}

// followSavedDrive corrects a suspended guest whose config drive had moved while it ran, and reports whether it has done
// so. libvirt can't change a running domain's entries of fw_cfg, so it has saved them with the former file.
func followSavedDrive(rpc *golibvirt.Libvirt, dom golibvirt.Domain) bool {
	saved, err := rpc.DomainManagedSaveGetXMLDesc(dom, golibvirt.DomainXMLSecure)
	if err != nil {
		return false
	}
	text, err := domainxml.FollowDrive(saved)
	return err == nil && text != saved && rpc.DomainManagedSaveDefineXML(dom, golibvirt.OptString{text}, 0) == nil
}

// ShutdownDomain implements hypervisor.Domains.
func (h *host) ShutdownDomain(ctx context.Context, id string) error {
	return h.changeDomain(ctx, "shut down", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainShutdownFlags(dom, golibvirt.DomainShutdownAcpiPowerBtn)
	})
}

// DestroyDomain implements hypervisor.Domains. libvirt stops waiting for a killed QEMU after less than a minute, and
// reports EBUSY. A large one exits later, so that is no refusal.
func (h *host) DestroyDomain(ctx context.Context, id string) error {
	err := h.changeDomainDirectly(ctx, "destroy", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainDestroyFlags(dom, golibvirt.DomainDestroyDefault)
	})
	if reply.HasErrno(err, reply.EBUSY) {
		err = h.failAs("destroy domain "+id, hypervisor.ErrUnknown, "QEMU was killed, but hasn't exited yet")
		return hypervisor.WithSpeaker(err, hypervisor.SpeakerLibvirt)
	}
	return err
}

// PauseDomain implements hypervisor.Domains. libvirt reports success for pausing a paused domain, so the state is
// checked first.
func (h *host) PauseDomain(ctx context.Context, id string) error {
	if err := h.refuseIfInState(ctx, "pause", id, golibvirt.DomainPaused); err != nil {
		return err
	}
	return h.changeDomain(ctx, "pause", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainSuspend(dom)
	})
}

// ResumeDomain implements hypervisor.Domains.
func (h *host) ResumeDomain(ctx context.Context, id string) error {
	if err := h.refuseIfInState(ctx, "resume", id, golibvirt.DomainRunning); err != nil {
		return err
	}
	return h.changeDomain(ctx, "resume", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainResume(dom)
	})
}

// refuseIfInState fails with ErrState when the domain is in that state already.
func (h *host) refuseIfInState(ctx context.Context, verb, id string, already golibvirt.DomainState) error {
	action := verb + " domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	state, err := h.readState(ctx, dom)
	if err != nil {
		return h.failRead(action, err)
	}
	if state.state == already {
		return h.failAs(action, hypervisor.ErrState, "nothing to do")
	}
	return nil
}

// activateDisks lets a guest that a user has paused run for an instant. If it was migrated while paused, its disks stay
// inactive until it runs, and QEMU 7.2 aborts when it is to migrate, save or resize them. libvirt reveals neither that
// state nor the version of a running QEMU, so every paused guest is treated alike.
func activateDisks(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
	state, reason, err := rpc.DomainGetState(dom, 0)
	if err != nil || golibvirt.DomainState(state) != golibvirt.DomainPaused ||
		golibvirt.DomainPausedReason(reason) != golibvirt.DomainPausedUser {
		return err
	}
	if err := rpc.DomainResume(dom); err != nil {
		return err
	}
	return rpc.DomainSuspend(dom)
}

// SaveDomain implements hypervisor.Domains. Writing the memory can take long, so the call uses a dedicated connection
// and is limited only by ctx.
func (h *host) SaveDomain(ctx context.Context, id string) error {
	action := "save domain " + id
	dom, err := domainRef(id)
	if err == nil {
		err = h.checkRoomToSave(ctx, id, dom)
	}
	if err != nil {
		return h.failChange(action, err)
	}
	return h.failChange(action, h.withOwnSession(ctx, continueOnCancel, func(s *session) error {
		if err := activateDisks(s.rpc, dom); err != nil {
			return err
		}
		return s.rpc.DomainManagedSave(dom, 0)
	}))
}
