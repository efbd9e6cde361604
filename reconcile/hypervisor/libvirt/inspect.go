package libvirt

import (
	"context"
	"encoding/xml"
	"fmt"
	"net"
	"path"
	"strconv"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

var _ hypervisor.Inspector = (*host)(nil)

// featureRemote is VIR_DRV_FEATURE_REMOTE, which a connection has if the daemon passes its calls on to another.
const featureRemote = 5

// ReadDaemons implements hypervisor.Inspector. It asks the daemon that serves QEMU for another driver: libvirtd has
// that itself, while virtqemud and virtproxyd pass the connection on.
func (h *host) ReadDaemons(ctx context.Context) (_ hypervisor.Daemons, err error) {
	opts, endpoint := h.opts, h.endpoint
	opts.Dial = func(ctx context.Context, e dial.Endpoint) (net.Conn, error) {
		e.Remote = h.endpoint.Remote // Over SSH, the URI also chooses the daemon.
		return h.opts.Dial(ctx, e)
	}
	for _, driver := range []string{"secret", "storage"} { // One may be missing, and that is when advice is needed.
		endpoint.Remote = driver + ":///" + path.Base(h.endpoint.Remote)
		var s *session
		if s, err = openSession(ctx, endpoint, opts); err != nil {
			continue
		}
		var passedOn int32
		err = s.do(ctx, opts.CallTimeout, func(rpc *golibvirt.Libvirt) (err error) {
			passedOn, err = rpc.ConnectSupportsFeature(featureRemote)
			return err
		})
		s.close(errClosed)
		switch {
		case err == nil && passedOn != 0:
			return hypervisor.DaemonsModular, nil
		case err == nil, reply.HasCode(err, golibvirt.ErrNoSupport):
			return hypervisor.DaemonsMonolithic, nil
		}
	}
	return "", h.failRead("identify the daemons", err)
}

// ReadClock implements hypervisor.Inspector. libvirt has no call for the time, but names a snapshot after the second in
// which it is taken. The snapshot is of a probe that never runs, and creates neither a file nor metadata. A probe left
// behind by a crash is hidden from ListDomains and removed by the next call.
func (h *host) ReadClock(ctx context.Context) (hypervisor.ClockReading, error) {
	const action = "read the clock"
	id := uuid.NewSHA1(poolNamespace, []byte("clock"))
	dom := golibvirt.Domain{Name: "np-clock-" + id.String()[:8], UUID: golibvirt.UUID(id), ID: -1}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.opts.stretch(cleanupTimeout))
		defer cancel()
		_ = h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.DomainUndefineFlags(dom, 0) })
	}()
	if err := h.defineXML(ctx, domainxml.ClockProbeXML(dom.Name, id.String())); err != nil {
		return hypervisor.ClockReading{}, h.failRead(action, err)
	}
	sent := time.Now()
	snapshot, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.DomainSnapshot, error) {
		return rpc.DomainSnapshotCreateXML(dom, domainxml.ClockSnapshotXML,
			uint32(golibvirt.DomainSnapshotCreateDiskOnly|
				golibvirt.DomainSnapshotCreateReuseExt|golibvirt.DomainSnapshotCreateNoMetadata))
	})
	if err != nil {
		return hypervisor.ClockReading{}, h.failRead(action, err)
	}
	seconds, err := strconv.ParseInt(snapshot.Name, 10, 64)
	if err != nil {
		return hypervisor.ClockReading{}, h.failRead(action, fmt.Errorf("%w: %w", hypervisor.ErrUnsupported, err))
	}
	halfway := time.Since(sent) / 2
	return hypervisor.ClockReading{
		Ahead: time.Unix(seconds, 0).Add(time.Second / 2).Sub(sent.Add(halfway)), Uncertainty: halfway + time.Second/2,
	}, nil
}

// ReadLabel implements hypervisor.Inspector.
func (h *host) ReadLabel(ctx context.Context, dir string) (string, error) {
	action := "read the label of " + dir
	ref, err := h.createTransientPool(ctx, dir)
	for isNotFound(err) && dir != path.Dir(dir) {
		dir = path.Dir(dir)
		ref, err = h.createTransientPool(ctx, dir)
	}
	if err != nil {
		return "", h.failRead(action, err)
	}
	defer h.destroyTransientPool(ctx, ref)
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.StoragePoolGetXMLDesc(ref, 0)
	})
	var pool struct {
		Label string `xml:"target>permissions>label"`
	}
	if err == nil {
		err = xml.Unmarshal([]byte(text), &pool)
	}
	return pool.Label, h.failRead(action, err)
}
