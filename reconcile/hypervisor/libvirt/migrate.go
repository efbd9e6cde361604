package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// progressInterval is the interval at which a migration's progress is polled.
const progressInterval = 500 * time.Millisecond

// Migrate implements hypervisor.Migration. The call uses a dedicated connection and keeps running if ctx ends.
//
// libvirt doesn't copy read-only disks, so with CopyDisks the config drives must already exist at the destination, as
// must the empty overlays. Because the copy is incremental on a backing file, libvirt creates no missing file, and a
// migration into deleted files is refused.
func (h *host) Migrate(
	ctx context.Context, id string, req hypervisor.MigrateRequest, progress func(hypervisor.JobProgress),
) error {
	action := "migrate domain " + id + " to " + req.Dest.Name
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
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
	err = h.withMigrationProgress(ctx, dom, progress, func() error {
		return h.withOwnSession(ctx, continueOnCancel, func(s *session) error {
			_, err := s.rpc.DomainMigratePerform3Params(dom, golibvirt.OptString{args.peer}, args.params,
				nil, args.flags)
			return err
		})
	})
	return h.failChange(action, h.classifyMigrationError(ctx, dom, before, err))
}

// migrationArgs holds the arguments of libvirt's migration call.
type migrationArgs struct {
	peer   string
	params []golibvirt.TypedParam
	flags  golibvirt.DomainMigrateFlags
}

func (h *host) prepareMigration(
	ctx context.Context, dom golibvirt.Domain, req hypervisor.MigrateRequest,
) (migrationArgs, error) {
	args := migrationArgs{peer: cmp.Or(req.Dest.PeerURI, req.Dest.URI)}
	peer, err := peerEndpoint(args.peer)
	if err != nil {
		return args, fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
	}
	args.flags = migrateFlags(req, h.opts.MigrateTLS || peer.Transport == dial.TransportTLS)
	live, err := h.migratableXML(ctx, dom, 0)
	if err != nil {
		return args, err
	}
	persistent, err := h.migratableXML(ctx, dom, golibvirt.DomainXMLInactive)
	if err != nil {
		return args, err
	}
	if args.params, err = migrateParams(req, live, persistent); err != nil {
		return args, fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
	}
	if req.MaxDowntimeMs <= 0 {
		return args, nil
	}
	return args, h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.DomainMigrateSetMaxDowntime(dom, uint64(req.MaxDowntimeMs), 0)
	})
}

// peerEndpoint parses the URI of a peer. It refuses unix sockets, which another host would resolve to itself.
func peerEndpoint(uri string) (dial.Endpoint, error) {
	e, err := dial.ParseURI(uri)
	if err == nil && e.Transport == dial.TransportUnix {
		err = fmt.Errorf("%s can't be reached from another host: set the destination's peer_uri", uri)
	}
	return e, err
}

// migrateFlags returns libvirt's flags for a request. Migrations are peer to peer, so that the death of a controller
// strands no guest. MigrateUnsafe is set only if the spec declares the storage shared, which libvirt can't detect for a
// plain directory.
func migrateFlags(req hypervisor.MigrateRequest, tls bool) golibvirt.DomainMigrateFlags {
	flags := golibvirt.MigratePeer2peer | golibvirt.MigrateLive | golibvirt.MigratePersistDest |
		golibvirt.MigrateUndefineSource | golibvirt.MigrateChangeProtection | golibvirt.MigrateAbortOnError
	if !req.NoAutoConverge {
		flags |= golibvirt.MigrateAutoConverge
	}
	if req.PostCopy {
		flags |= golibvirt.MigratePostcopy
	}
	if req.SharedStorage {
		flags |= golibvirt.MigrateUnsafe
	}
	if len(req.CopyDisks) > 0 {
		flags |= golibvirt.MigrateNonSharedInc
	}
	if tls {
		flags |= golibvirt.MigrateTLS
	}
	return flags
}

// noViewerRelocation is a graphics URI that keeps libvirt from redirecting SPICE viewers, which it does only for the
// scheme spice (qemuMigrationSrcGraphicsRelocate). It would send them to the destination's listen address, 127.0.0.1.
// For a tunnelled viewer that is its own machine, where the port may belong to another guest.
const noViewerRelocation = "vnc://localhost"

func migrateParams(req hypervisor.MigrateRequest, live, persistent string) ([]golibvirt.TypedParam, error) {
	destLive, err := domainxml.Retarget(live, req.Stamp, req.NICs, req.Renames)
	if err != nil {
		return nil, err
	}
	destPersistent, err := domainxml.Retarget(persistent, req.Stamp, req.NICs, req.Renames)
	if err != nil {
		return nil, err
	}
	params := []golibvirt.TypedParam{
		textParam(golibvirt.MigrateParamDestXML, destLive),
		textParam(golibvirt.MigrateParamPersistXML, destPersistent),
	}
	if decoded, err := domainxml.Decode(live); err == nil && decoded.SPICE {
		params = append(params, textParam(golibvirt.MigrateParamGraphicsURI, noViewerRelocation))
	}
	if req.BandwidthMiBps > 0 {
		params = append(params, golibvirt.TypedParam{
			Field: golibvirt.MigrateParamBandwidth,
			Value: *golibvirt.NewTypedParamValueUllong(uint64(req.BandwidthMiBps)),
		})
	}
	if len(req.CopyDisks) == 0 {
		return params, nil
	}
	devices, err := diskDevices(live, req.CopyDisks)
	for _, dev := range devices {
		params = append(params, textParam(golibvirt.MigrateParamMigrateDisks, dev))
	}
	return params, err
}

// diskDevices returns the device names, such as vda, of the disks with the given paths.
func diskDevices(text string, paths []string) ([]string, error) {
	decoded, err := domainxml.Decode(text)
	if err != nil {
		return nil, err
	}
	devs := map[string]string{}
	for _, d := range decoded.Disks {
		devs[d.Path] = d.Dev
	}
	var devices []string
	for _, path := range paths {
		dev, ok := devs[path]
		if !ok {
			return nil, fmt.Errorf("the domain has no disk %s", path)
		}
		devices = append(devices, dev)
	}
	return devices, nil
}

func (h *host) migratableXML(
	ctx context.Context, dom golibvirt.Domain, extra golibvirt.DomainXMLFlags,
) (string, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.DomainGetXMLDesc(dom, golibvirt.DomainXMLMigratable|golibvirt.DomainXMLSecure|extra)
	})
}

func textParam(name, value string) golibvirt.TypedParam {
	return golibvirt.TypedParam{Field: name, Value: *golibvirt.NewTypedParamValueString(value)}
}

// withMigrationProgress runs fn, and meanwhile polls the migration over the shared connection and reports its progress.
func (h *host) withMigrationProgress(
	ctx context.Context, dom golibvirt.Domain, progress func(hypervisor.JobProgress), fn func() error,
) error {
	if progress == nil {
		return fn()
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			if running, err := h.readJob(ctx, dom); err == nil &&
				running.operation == golibvirt.DomainJobOperationStrMigrationOut {
				progress(running.progress)
			}
		}
	}()
	err := fn()
	cancel()
	<-done
	return err
}

// classifyMigrationError chooses the sentinel for a failed migration. libvirt's error may come from either host and any
// phase, so the failure is definite only if the guest is still on this host in its previous state.
func (h *host) classifyMigrationError(ctx context.Context, dom golibvirt.Domain, before domainState, err error) error {
	var libvirtErr golibvirt.Error
	if err == nil || !errors.As(err, &libvirtErr) {
		return err
	}
	after, readErr := h.readState(ctx, dom)
	switch {
	case readErr != nil:
		return fmt.Errorf("%w: %w (and then: %w)", hypervisor.ErrUnknown, err, readErr)
	case after.state != before.state:
		return fmt.Errorf("%w: %w", hypervisor.ErrUnknown, err)
	}
	switch sentinel := sentinelForReply(libvirtErr); {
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
	switch running, err := h.readJob(ctx, dom); {
	case err != nil:
		return h.failRead(action, err)
	case running.operation != golibvirt.DomainJobOperationStrMigrationOut:
		return h.failAs(action, hypervisor.ErrState, "none runs")
	case !running.copyingMemory: // libvirt would discard the new speed and refuse a post-copy
		return h.failAs(action, hypervisor.ErrState, "it has not come to the memory yet")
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
