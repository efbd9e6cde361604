package libvirt

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
)

// ListDomains implements hypervisor.Domains. Four requests fetch the states and flags of all domains. Only the XML is
// read per domain, plus the job and the persistent XML of each running one; see domainCache for when they are not.
func (h *host) ListDomains(ctx context.Context) ([]hypervisor.Domain, error) {
	const action = "list domains"
	stats, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.DomainStatsRecord, error) {
		return rpc.ConnectGetAllDomainStats(nil, uint32(golibvirt.DomainStatsState),
			uint32(golibvirt.ConnectGetAllDomainsStatsNowait))
	})
	if err != nil {
		return nil, h.failRead(action, err)
	}
	h.ceph.forgetUnlisted(stats)
	var listing cachedListing
	var wait sync.WaitGroup
	wait.Go(func() { listing = h.beginListing(ctx, stats) })
	flags, err := h.listFlags(ctx)
	if wait.Wait(); err != nil {
		return nil, h.failRead(action, err)
	}
	found := make([]*hypervisor.Domain, len(stats))
	err = runConcurrently(len(stats), callSlots, func(i int) error {
		domain, err := listing.describe(stats[i], flags, func() (*hypervisor.Domain, error) {
			return h.describeDomain(ctx, stats[i].Dom, stateFromStats(stats[i]), flags)
		})
		if isNotFound(err) {
			return nil // gone since it was listed
		}
		found[i] = domain
		return err
	})
	if err != nil {
		return nil, h.failRead(action, err)
	}
	var domains []hypervisor.Domain
	for _, domain := range found {
		if domain != nil {
			domains = append(domains, *domain)
		}
	}
	slices.SortFunc(domains, func(a, b hypervisor.Domain) int { return cmp.Compare(a.Name, b.Name) })
	return domains, nil
}

// GetDomain implements hypervisor.Domains.
func (h *host) GetDomain(ctx context.Context, id string) (hypervisor.Domain, error) {
	action := "read domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return hypervisor.Domain{}, h.failRead(action, err)
	}
	defer h.forgetDomain(dom) // An operation may find a change that the cache has missed, and the next plan must show it.
	state, err := h.readState(ctx, dom)
	if err != nil {
		return hypervisor.Domain{}, h.failRead(action, err)
	}
	flags, err := h.readFlags(ctx, dom)
	if err != nil {
		return hypervisor.Domain{}, h.failRead(action, err)
	}
	domain, err := h.describeDomain(ctx, dom, state, flags)
	if err != nil {
		return hypervisor.Domain{}, h.failRead(action, err)
	}
	if domain == nil {
		return hypervisor.Domain{}, h.failAs(action, hypervisor.ErrNotFound, "it is a probe")
	}
	return *domain, nil
}

// domainFlags holds, for each flag, the set of domains that have it.
type domainFlags struct {
	persistent, managedSave, autostart map[golibvirt.UUID]bool
}

func (h *host) listFlags(ctx context.Context) (domainFlags, error) {
	lists := []golibvirt.ConnectListAllDomainsFlags{
		golibvirt.ConnectListDomainsPersistent, golibvirt.ConnectListDomainsManagedsave,
		golibvirt.ConnectListDomainsAutostart,
	}
	sets := make([]map[golibvirt.UUID]bool, len(lists))
	err := runConcurrently(len(lists), callSlots, func(i int) error {
		domains, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Domain, error) {
			domains, _, err := rpc.ConnectListAllDomains(1, lists[i])
			return domains, err
		})
		sets[i] = make(map[golibvirt.UUID]bool, len(domains))
		for _, dom := range domains {
			sets[i][dom.UUID] = true
		}
		return err
	})
	return domainFlags{persistent: sets[0], managedSave: sets[1], autostart: sets[2]}, err
}

// readFlags is listFlags for one domain.
func (h *host) readFlags(ctx context.Context, dom golibvirt.Domain) (domainFlags, error) {
	queries := []func(rpc *golibvirt.Libvirt) (int32, error){
		func(rpc *golibvirt.Libvirt) (int32, error) { return rpc.DomainIsPersistent(dom) },
		func(rpc *golibvirt.Libvirt) (int32, error) { return rpc.DomainHasManagedSaveImage(dom, 0) },
		func(rpc *golibvirt.Libvirt) (int32, error) { return rpc.DomainGetAutostart(dom) },
	}
	answers := make([]map[golibvirt.UUID]bool, len(queries))
	err := runConcurrently(len(queries), callSlots, func(i int) error {
		yes, err := query(ctx, h, queries[i])
		if hasErrorCode(err, golibvirt.ErrOperationInvalid) {
			err = nil // a transient domain has neither autostart nor a managed save
		}
		answers[i] = map[golibvirt.UUID]bool{dom.UUID: yes == 1}
		return err
	})
	return domainFlags{persistent: answers[0], managedSave: answers[1], autostart: answers[2]}, err
}

func stateFromStats(stats golibvirt.DomainStatsRecord) domainState {
	params := typedParams(stats.Params)
	return domainState{
		state:  golibvirt.DomainState(params.integer(golibvirt.DomainStatsStateState)),
		reason: int32(params.integer(golibvirt.DomainStatsStateReason)),
	}
}

// describeDomain reads the XML of a domain, and its job and next definition when it runs. It returns nil for a probe.
func (h *host) describeDomain(
	ctx context.Context, dom golibvirt.Domain, state domainState, flags domainFlags,
) (*hypervisor.Domain, error) {
	text, err := h.readListedXML(ctx, dom, 0)
	if err != nil {
		return nil, err
	}
	decoded, dump, err := h.decodeDump(ctx, text)
	if err != nil {
		return nil, err
	}
	if decoded.Probe {
		return nil, nil
	}
	domain := domainOf(decoded)
	domain.Persistent, domain.Autostart = flags.persistent[dom.UUID], flags.autostart[dom.UUID]
	domain.Power, domain.PauseReason = state.power(flags.managedSave[dom.UUID])
	// A guest may stop after its state was read. Its definition's addresses must not pass for those that it had.
	if decoded.Live || !state.isActive() {
		domain.PCI, domain.MostVolumes = dump.PCI()
	}
	if !state.isActive() {
		domain.MostVolumes = nil
		domain.Digest = digestIfAdopted(domain, text)
		domain.Unstarted = domain.Digest != "" &&
			golibvirt.DomainShutoffReason(state.reason) == golibvirt.DomainShutoffUnknown
		if !decoded.Live { // It may have started after its state was read.
			domain.Edits, domain.EditsGuessed = dump.Edits(h.libvirtVersion()), dump.IsGuessed()
			h.noteDisplayPort(domain, dump)
		}
		return domain, nil
	}
	if err := h.describeJob(ctx, dom, state, domain); err != nil || !domain.Persistent || !domain.Power.Active() {
		return domain, err
	}
	return domain, h.describeNext(ctx, dom, domain, dump)
}

func domainOf(decoded domainxml.Decoded) *hypervisor.Domain {
	return &hypervisor.Domain{
		UUID:       decoded.UUID,
		Name:       decoded.Name,
		VCPUs:      decoded.VCPUs,
		MemoryMiB:  decoded.MemoryMiB,
		Most:       decoded.Most,
		Disks:      decoded.Paths(),
		MACs:       decoded.MACs,
		Plugs:      decoded.Plugs,
		Taps:       decoded.Taps,
		NVRAM:      decoded.NVRAM,
		TPM:        decoded.TPM,
		ForeignTPM: decoded.ForeignTPM,
		SecureBoot: decoded.SecureBoot,
		SPICE:      decoded.SPICE,
		CPUChoice:  decoded.CPUChoice,
		Stamp:      decoded.Stamp,
		Binding:    decoded.Binding,

		InvariantTSC: decoded.InvariantTSC,
		HT:           decoded.HT,
		Drives:       decoded.Drives,
		PatchedDisks: decoded.PatchedDisks,
		Devices:      decoded.Devices,
		OtherDevices: decoded.OtherDevices,
	}
}

func digestIfAdopted(domain *hypervisor.Domain, definition string) string {
	if domain.Stamp == nil || !domain.Stamp.Adopted {
		return ""
	}
	return foundxml.Digest(definition)
}

// describeNext adds the hardware and stamp of a running domain's persistent definition, where the hardware differs from
// the live definition or that lacks the stamp. A guest that returns from a managed save has the metadata of the day it
// was saved. It also adds the edits of both definitions.
func (h *host) describeNext(
	ctx context.Context, dom golibvirt.Domain, domain *hypervisor.Domain, live domainxml.Dump,
) error {
	text, err := h.readListedXML(ctx, dom, golibvirt.DomainXMLInactive)
	if err != nil {
		return err
	}
	decoded, dump, err := h.decodeDump(ctx, text)
	if err != nil {
		return err
	}
	if domain.Stamp == nil || domain.Stamp.Adopted && decoded.Stamp == nil { // It would lose the stamp when it stops.
		domain.Stamp = decoded.Stamp
	}
	domain.Digest = digestIfAdopted(domain, text)
	domain.Binding = domain.Binding.WithNext(decoded.Binding)
	saved := dump.Edits(h.libvirtVersion())
	domain.Edits, domain.EditsGuessed = append(saved, live.LiveEdits(dump, saved)...), dump.IsGuessed()
	h.noteDisplayPort(domain, dump)
	if waiting, _ := dump.PCI(); domain.PCI != nil {
		domain.PCI = domain.PCI.Plus(waiting)
	}
	next := hypervisor.Hardware{
		VCPUs: decoded.VCPUs, MemoryMiB: decoded.MemoryMiB, Disks: decoded.Paths(), MACs: decoded.MACs,
		Plugs: decoded.Plugs,
	}
	if !next.Equal(domain.Hardware()) {
		domain.Next = &next
	}
	return nil
}

// describeJob marks a domain that is being migrated or is held. An incoming migration is recognised by libvirt's
// refusal to report its progress.
func (h *host) describeJob(
	ctx context.Context, dom golibvirt.Domain, state domainState, domain *hypervisor.Domain,
) error {
	waiting := state.state == golibvirt.DomainPaused
	startingUp := waiting && golibvirt.DomainPausedReason(state.reason) == golibvirt.DomainPausedStartingUp
	if startingUp && domain.Persistent { // A query of the job would wait for the start, and fill the connection.
		domain.Held = true
		if !h.hasStartJob(ctx, dom) {
			domain.PauseReason = pauseReason(golibvirt.DomainPausedUnknown)
		}
		return nil
	}
	if h.jobQueries.mayWait.Load() && !startingUp && h.waitsForQEMU(ctx, dom, domain) {
		return nil // The queries for a few such domains would fill the connection.
	}
	switch job, err := h.tryReadJob(ctx, dom); {
	case errors.Is(err, errHeld):
		domain.Held = startingUp || !h.waitsForQEMU(ctx, dom, domain)
	case err == nil:
		domain.Migrating = job.operation == golibvirt.DomainJobOperationStrMigrationOut
	case hasErrorCode(err, golibvirt.ErrOperationUnsupported) && waiting, startingUp:
		domain.Power, domain.PauseReason = hypervisor.PowerIncoming, ""
	case isNotFound(err), errors.Is(sentinelFor(err, readCall), hypervisor.ErrUnreachable):
		return err
	}
	return nil // any other refusal means that the domain is busy or has just stopped
}

// together runs independent reads at once, so that they share round trips. It returns the first error by position.
func together(reads ...func() error) error {
	return runConcurrently(len(reads), len(reads), func(i int) error { return reads[i]() })
}

// runConcurrently runs fn for 0..n-1, at most limit at a time, and returns the first error by index.
func runConcurrently(n, limit int, fn func(i int) error) error {
	errs := make([]error, n)
	loop.Parallel(n, limit, func(i int) { errs[i] = fn(i) })
	return cmp.Or(errs...)
}
