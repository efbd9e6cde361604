package inspection

import (
	"context"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// Domain describes a domain's persistent definition, its disks, and what libvirt would refuse to do with it.
func (h Host) Domain(ctx context.Context, dom golibvirt.Domain) (hypervisor.Found, error) {
	// The passwords are read to know which displays have one.
	found, err := h.describe(ctx, dom, golibvirt.DomainXMLInactive|golibvirt.DomainXMLSecure)
	if err != nil {
		return found, err
	}
	active, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (int32, error) { return rpc.DomainIsActive(dom) })
	var live hypervisor.Found
	if err == nil && active == 1 {
		live, err = h.describe(ctx, dom, 0)
	}
	if err == nil {
		err = h.measureDisks(ctx, dom, &found, live.Disks)
	}
	if err == nil {
		err = h.checkSnapshots(ctx, dom, &found)
	}
	if err == nil && active == 1 {
		checkLiveDisks(&found, live.Disks)
		err = h.tryMigration(ctx, dom, &found)
	}
	return found, err
}

// BackingFiles returns the files on which the disks of a domain stand, now or from its next start.
func (h Host) BackingFiles(ctx context.Context, dom golibvirt.Domain) (files []string, err error) {
	live, err := h.describe(ctx, dom, 0)
	if err != nil {
		return nil, err
	}
	next, err := h.describe(ctx, dom, golibvirt.DomainXMLInactive)
	if err == nil {
		err = h.measureDisks(ctx, dom, &next, nil)
	}
	for _, d := range append(live.Disks, next.Disks...) {
		files = append(files, d.Backing...)
	}
	return files, err
}

// describe reads one of the domain's definitions, with the paths of all its volumes.
func (h Host) describe(
	ctx context.Context, dom golibvirt.Domain, flags golibvirt.DomainXMLFlags,
) (hypervisor.Found, error) {
	text, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.DomainGetXMLDesc(dom, flags) })
	if err != nil {
		return hypervisor.Found{}, err
	}
	found, err := foundxml.Describe(text)
	if err != nil {
		return found, fmt.Errorf("%w: %w", hypervisor.ErrUnsupported, err)
	}
	return found, h.locateVolumes(ctx, text, &found)
}

func prevent(found *hypervisor.Found, why, cure string, abilities ...hypervisor.Ability) {
	for _, ability := range abilities {
		found.Obstacles = append(found.Obstacles, hypervisor.Obstacle{Prevents: ability, Why: why, Cure: cure})
	}
}

func (h Host) checkSnapshots(ctx context.Context, dom golibvirt.Domain, found *hypervisor.Found) error {
	count, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (int32, error) { return rpc.DomainSnapshotNum(dom, 0) })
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
func (h Host) tryMigration(ctx context.Context, dom golibvirt.Domain, found *hypervisor.Found) error {
	if slices.ContainsFunc(found.Obstacles, func(o hypervisor.Obstacle) bool {
		return o.Prevents == hypervisor.CanMove || o.Prevents == hypervisor.CanMoveLive
	}) {
		return nil
	}
	control, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (uint32, error) {
		state, _, _, err := rpc.DomainGetControlInfo(dom, 0)
		return state, err
	})
	if err != nil || control != uint32(golibvirt.DomainControlOk) {
		return err // The call would wait for the domain's job to end.
	}
	// Disks that aren't shared are copied, so their safety is no question here.
	const flags = golibvirt.MigrateLive | golibvirt.MigratePersistDest | golibvirt.MigrateUnsafe
	err = h.Do(ctx, func(rpc *golibvirt.Libvirt) error {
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
