package libvirt

import (
	"context"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// inspectDomain describes a domain's persistent definition, its disks, and what libvirt would refuse to do with it.
func (h *host) inspectDomain(ctx context.Context, dom golibvirt.Domain) (hypervisor.Found, error) {
	def, live, err := h.measureDomain(ctx, dom)
	if err != nil {
		return hypervisor.Found{}, err
	}
	found := def.Found
	if err := h.sampleDevices(ctx, found.Disks); err != nil {
		return found, err
	}
	id := uuid.UUID(dom.UUID).String()
	if err := h.checkStart(ctx, id, def.text, &found); err != nil {
		return found, err
	}
	if err := h.checkSnapshots(ctx, dom, &found); err != nil {
		return found, err
	}
	if live == nil {
		return found, h.noteSavedDevices(ctx, dom, found.Disks)
	}
	if err := h.checkNewDevices(ctx, id, &found, live.Disks); err != nil {
		return found, err
	}
	checkLiveDisks(&found, live.Disks)
	// This form lacks what libvirt has chosen for this host, such as the address of a display.
	sent, err := h.readFound(ctx, dom, golibvirt.DomainXMLMigratable)
	if err != nil {
		return found, err
	}
	found.Running, found.MTUs = sent.Document, sent.MTUs
	for _, o := range sent.Obstacles {
		if (o.Prevents == hypervisor.CanMove || o.Prevents == hypervisor.CanMoveLive) &&
			!slices.Contains(found.Obstacles, o) {
			prevent(&found, "as it runs now, "+o.Why, "stop and start it", hypervisor.CanMoveLive)
		}
	}
	return found, h.tryMigration(ctx, dom, &found)
}

// inspectDisks is hypervisor.DomainInspector.InspectDisks.
func (h *host) inspectDisks(ctx context.Context, dom golibvirt.Domain) (found hypervisor.Found, err error) {
	def, _, err := h.measureDomain(ctx, dom)
	if err != nil {
		return found, err
	}
	found.Disks = def.Disks
	found.Obstacles, err = foundxml.HiddenDisks(def.text)
	if err != nil {
		return found, err
	}
	return found, h.checkSnapshots(ctx, dom, &found)
}

// measureDomain reads the persistent definition with its disks, and the live one, which is nil if the domain is off.
func (h *host) measureDomain(ctx context.Context, dom golibvirt.Domain) (def, live *foundDefinition, err error) {
	// The passwords are read to know which displays have one.
	if def, err = h.readFound(ctx, dom, golibvirt.DomainXMLInactive|golibvirt.DomainXMLSecure); err != nil {
		return nil, nil, err
	}
	active, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int32, error) { return rpc.DomainIsActive(dom) })
	if err == nil && active == 1 {
		live, err = h.readFound(ctx, dom, 0)
	}
	if err != nil {
		return nil, nil, err
	}
	var open []hypervisor.FoundDisk
	if live != nil {
		open = live.Disks
	}
	return def, live, h.measureDisks(ctx, dom, def, open)
}

// foundDefinition is one parsed XML document of a domain.
type foundDefinition struct {
	hypervisor.Found
	text        string
	chains      map[string]foundxml.Chain // by target
	lostVolumes map[string]string         // by target: the volumes that have no path on this host, in words
}

func (h *host) readFound(
	ctx context.Context, dom golibvirt.Domain, flags golibvirt.DomainXMLFlags,
) (*foundDefinition, error) {
	text, err := h.readXML(ctx, dom, flags)
	if err != nil {
		return nil, err
	}
	return h.describeFound(ctx, text)
}

// describeFound reads a domain's XML, with the paths that its volumes have on this host.
func (h *host) describeFound(ctx context.Context, text string) (def *foundDefinition, err error) {
	def = &foundDefinition{text: text, lostVolumes: map[string]string{}}
	def.Found, err = foundxml.Describe(text)
	if err == nil {
		def.chains, err = foundxml.Chains(text)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", hypervisor.ErrUnsupported, err)
	}
	return def, h.locateVolumes(ctx, def)
}

func prevent(found *hypervisor.Found, why, cure string, abilities ...hypervisor.Ability) {
	for _, ability := range abilities {
		found.Obstacles = append(found.Obstacles, hypervisor.Obstacle{Prevents: ability, Why: why, Cure: cure})
	}
}

func (h *host) checkSnapshots(ctx context.Context, dom golibvirt.Domain, found *hypervisor.Found) error {
	count, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int32, error) { return rpc.DomainSnapshotNum(dom, 0) })
	if count > 0 {
		prevent(found, fmt.Sprintf("libvirt keeps snapshots of it (%d)", count),
			"delete them with `virsh snapshot-delete`", hypervisor.CanMove, hypervisor.CanChangePool)
	}
	return err
}

// checkLiveDisks finds the disks that only the running guest has, such as the ISO that virt-install installs from. The
// record doesn't know them, so a migration wouldn't copy them.
func checkLiveDisks(found *hypervisor.Found, live []hypervisor.FoundDisk) {
	for _, disk := range live {
		if !slices.ContainsFunc(found.Disks, func(d hypervisor.FoundDisk) bool { return d.Path == disk.Path }) {
			prevent(found, fmt.Sprintf("%s is %s now, but not in its definition", disk.Target, disk.Path),
				"stop and start it, or add the disk with `virsh edit`", hypervisor.CanMoveLive)
		}
	}
}

// tryMigration lets libvirt begin a migration, which checks the source and leaves no job. It finds what the XML
// doesn't show, such as a device that QEMU can't migrate.
func (h *host) tryMigration(ctx context.Context, dom golibvirt.Domain, found *hypervisor.Found) error {
	if slices.ContainsFunc(found.Obstacles, func(o hypervisor.Obstacle) bool {
		return o.Prevents == hypervisor.CanMove || o.Prevents == hypervisor.CanMoveLive
	}) {
		return nil
	}
	control, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (uint32, error) {
		state, _, _, err := rpc.DomainGetControlInfo(dom, 0)
		return state, err
	})
	if err != nil || control != uint32(golibvirt.DomainControlOk) {
		return err // The call would wait for the domain's job to end.
	}
	// Disks that aren't shared are copied, so their safety is no question here.
	const flags = golibvirt.MigrateLive | golibvirt.MigratePersistDest | golibvirt.MigrateUnsafe
	err = h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		_, _, err := rpc.DomainMigrateBegin3Params(dom, nil, uint32(flags))
		return err
	})
	refusal, refused := reply.From(err)
	switch {
	case !refused, refusal.Code == golibvirt.ErrNoDomain:
		return err
	case refusal.Code != golibvirt.ErrOperationTimeout:
		prevent(found, "libvirt refuses: "+refusal.Message, "", hypervisor.CanMoveLive)
	}
	return nil
}
