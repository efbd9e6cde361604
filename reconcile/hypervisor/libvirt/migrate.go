package libvirt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// Migrate implements hypervisor.Migration. The call uses a dedicated connection and keeps running if ctx ends.
//
// libvirt doesn't copy read-only disks, so with CopyDisks the config drives must already exist at the destination, as
// must the empty overlays. Because the copy is incremental on a backing file, libvirt creates no missing file, and a
// migration into deleted files is refused. With Flatten it would create them.
func (h *host) Migrate(
	ctx context.Context, id string, req hypervisor.MigrateRequest, progress func(hypervisor.JobProgress),
) error {
	action := "migrate domain " + id + " to " + req.Dest.Name
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	ctx = h.apartIfOnCeph(ctx, id)
	before, err := h.readState(ctx, dom)
	if err != nil {
		return h.failRead(action, err)
	}
	if !before.isActive() {
		return h.failAs(action, hypervisor.ErrState, "it is off")
	}
	args, err := h.prepareMigration(ctx, dom, req)
	if err != nil {
		return h.failRead(action, err)
	}
	args.bitmapBytes, err = h.dropMarks(ctx, dom, args.disks, req.KeptMarks)
	if err != nil {
		return h.failRead(action, err)
	}
	err = h.performMigration(ctx, dom, args, progress)
	return h.failChange(action, h.classifyMigrationError(ctx, dom, before, err))
}

// migrationArgs holds the arguments of libvirt's migration call.
type migrationArgs struct {
	peer   string
	params []golibvirt.TypedParam
	flags  golibvirt.DomainMigrateFlags
	source migrationSource
	disks  migratedDisks
	// bitmapBytes is what QEMU counts for the marks that go along; see bitmapAllowance.
	bitmapBytes int64
}

func (h *host) performMigration(
	ctx context.Context, dom golibvirt.Domain, args migrationArgs, progress func(hypervisor.JobProgress),
) error {
	params, reopen := slices.Clip(args.params), args.disks.skipHoles
	if args.source.libvirt >= detectZeroesSince {
		for _, dev := range reopen {
			params = append(params, textParam(golibvirt.MigrateParamMigrateDisksDetectZeroes, dev))
		}
		reopen = nil
	}
	allowance, err := h.allowForBitmaps(ctx, dom, args.bitmapBytes)
	if err != nil {
		return err
	}
	defer allowance.end(ctx)
	var watch sync.WaitGroup
	watching, stop := context.WithCancel(ctx)
	watch.Go(func() { h.watchMigration(watching, dom, reopen, allowance, progress) })
	defer func() { stop(); watch.Wait() }()
	return h.withOwnSession(ctx, continueOnCancel, func(s *session) error {
		if err := activateDisks(s.rpc, dom); err != nil {
			return err
		}
		peer := golibvirt.OptString{args.peer}
		_, err := s.rpc.DomainMigratePerform3Params(dom, peer, params, nil, args.flags)
		if len(params) > len(args.params) && reply.HasCode(err, golibvirt.ErrArgumentUnsupported) && ctx.Err() == nil {
			// An older destination refuses the parameter before anything begins.
			_, err = s.rpc.DomainMigratePerform3Params(dom, peer, args.params, nil, args.flags)
		}
		return err
	})
}

func (h *host) prepareMigration(
	ctx context.Context, dom golibvirt.Domain, req hypervisor.MigrateRequest,
) (migrationArgs, error) {
	args := migrationArgs{peer: peerURIOf(req.Dest)}
	if _, err := parsePeer(args.peer); err != nil {
		return args, fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
	}
	live, err := h.readMigratableXML(ctx, dom, 0, req.Renames)
	if err != nil {
		return args, err
	}
	args.source, err = h.readMigrationSource(ctx, live)
	if err != nil {
		return args, err
	}
	if req.SynchronousWrites && (args.source.libvirt < 8_000_000 || args.source.qemu < 7_002_000) {
		return args, fmt.Errorf("%w: synchronous writes need libvirt 8.0 and QEMU 7.2", hypervisor.ErrUnsupported)
	}
	args.disks, err = h.readMigratedDisks(ctx, dom, req, live)
	if err != nil {
		return args, err
	}
	if live, err = args.disks.keepThin(live); err != nil {
		return args, err
	}
	req.Flatten = req.Flatten && !args.disks.standAlone // A flattening copy visits every block of the virtual size.
	args.flags = migrationFlags(req, args.source)
	persistent, err := h.readMigratableXML(ctx, dom, golibvirt.DomainXMLInactive, req.Renames)
	if err == nil {
		persistent, err = domainxml.NoteAdditions(persistent, h.libvirtVersion())
	}
	if err != nil {
		return args, err
	}
	args.params, err = migrationParams(req, live, persistent)
	if err != nil {
		return args, fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
	}
	for i, p := range args.params[:2] { // the two definitions
		text, err := h.withLogins(ctx, typedParams(args.params).text(p.Field))
		if err != nil {
			return args, err
		}
		args.params[i] = textParam(p.Field, text)
	}
	return args, h.setDowntime(ctx, dom, uint64(max(0, req.MaxDowntimeMs)))
}

// readMigrationSource returns the virtualisation type and the versions of the domain with the given live XML.
func (h *host) readMigrationSource(ctx context.Context, live string) (migrationSource, error) {
	decoded, err := domainxml.Decode(live)
	if err != nil {
		return migrationSource{}, err
	}
	platform, err := h.readPlatform(ctx)
	if err != nil {
		return migrationSource{}, err
	}
	return migrationSource{virtType: decoded.VirtType, qemu: platform.QEMU, libvirt: platform.Libvirt}, nil
}

// classifyMigrationError chooses the sentinel for a failed migration. libvirt's error may come from either host and any
// phase, so the failure is definite only if the guest is still on this host in its previous state.
func (h *host) classifyMigrationError(ctx context.Context, dom golibvirt.Domain, before domainState, err error) error {
	answer, answered := reply.From(err)
	if !answered {
		return err
	}
	after, readErr := h.readState(ctx, dom)
	switch {
	case readErr != nil: // It isn't wrapped, because its sentinel would claim that nothing has changed.
		return fmt.Errorf("%w: %w (and then: %v)", hypervisor.ErrUnknown, err, readErr)
	case after.state != before.state, after.state == golibvirt.DomainPaused && after.reason != before.reason:
		// A guest that was paused all along shows only by the reason that a migration has left it half-way.
		return fmt.Errorf("%w: %w", hypervisor.ErrUnknown, err)
	}
	switch sentinel := answer.Sentinel(); {
	case errors.Is(sentinel, hypervisor.ErrAborted), errors.Is(sentinel, hypervisor.ErrState),
		errors.Is(sentinel, hypervisor.ErrNoSpace):
		return fmt.Errorf("%w: %w", sentinel, err)
	}
	return fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
}

// unlimitedBandwidth is the highest bandwidth in MiB/s that libvirt accepts, which amounts to no limit.
const unlimitedBandwidth = 1<<31 - 1

// HurryMigration implements hypervisor.Migration.
func (h *host) HurryMigration(ctx context.Context, id string, mode hypervisor.HurryMode) error {
	action := "hurry the migration of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	if mode == hypervisor.HurryFail {
		return h.failChange(action, h.cutDiskConnections(ctx, dom))
	}
	switch running, err := h.readJob(ctx, dom); {
	case err != nil:
		return h.failRead(action, err)
	case running.operation != golibvirt.DomainJobOperationStrMigrationOut:
		return h.failAs(action, hypervisor.ErrState, "none runs")
	case running.progress.Phase != hypervisor.CopyingMemory: // libvirt would discard the speed and refuse a post-copy
		return h.failAs(action, hypervisor.ErrState, "the memory transfer has not begun")
	}
	if mode == hypervisor.HurryPostCopy {
		return h.changeDomain(ctx, "begin the post-copy of", id,
			func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
				return rpc.DomainMigrateStartPostCopy(dom, 0)
			})
	}
	return h.changeDomain(ctx, "pause, to be migrated,", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		if err := rpc.DomainMigrateSetMaxSpeed(dom, unlimitedBandwidth, 0); err != nil {
			return err
		}
		return pauseForMigration(rpc, dom)
	})
}

// pauseForMigration pauses a guest so that its migration can finish. If the migration fails at the same moment, libvirt
// resumes the guest first and then treats the pause as a user's, which nothing would ever end. In that case the guest
// is resumed here.
func pauseForMigration(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
	state, _, err := rpc.DomainGetState(dom, 0)
	if err != nil || golibvirt.DomainState(state) == golibvirt.DomainPaused {
		return err
	}
	if err := rpc.DomainSuspend(dom); err != nil {
		return err
	}
	state, reason, err := rpc.DomainGetState(dom, 0)
	switch {
	case isNotFound(err): // the migration has completed
		return nil
	case err != nil:
		return err
	case golibvirt.DomainState(state) == golibvirt.DomainPaused &&
		golibvirt.DomainPausedReason(reason) == golibvirt.DomainPausedUser:
		return rpc.DomainResume(dom)
	}
	return nil
}

// AbortMigration implements hypervisor.Migration.
func (h *host) AbortMigration(ctx context.Context, id string) error {
	return h.changeDomain(ctx, "abort the job of", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainAbortJob(dom)
	})
}
