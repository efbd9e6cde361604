// Package discover looks at hosts as they are, before a spec describes them or their guests: their domains, networks
// and folders, which of those folders they share, and which domains may be adopted. It writes nothing to them.
//
// Begin with [Look].
package discover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
	"github.com/novaplan/novaplan/spec"
)

// Fleet is the result of discovery on some hosts.
type Fleet struct {
	Hosts   []*Host   // those that answered, in the order of their targets
	Silent  []*Host   // the others
	Folders []*Folder // those of pools and of guests' disks, in order of path
}

// Host is a host with its networks, pools and guests.
type Host struct {
	Target   hypervisor.Target
	Err      error // why it couldn't be read
	Info     hypervisor.HostInfo
	Claim    hypervisor.Claim // the zero value if there is none
	Networks hypervisor.NetworkSurvey
	Pools    []hypervisor.FoundPool
	Guests   []*Guest // in order of name

	// NovaComputeOff is spec.Host.NovaComputeOff. No host can tell that, so the caller sets it.
	NovaComputeOff bool
}

// Guest is a domain on a host.
type Guest struct {
	Host   *Host
	Domain hypervisor.Domain
	Found  hypervisor.Found // the zero value if the domain has our stamp, or Err is set
	Err    error            // why it couldn't be inspected
	// Unwelcome is set if none of the other hosts can take the guest. That may change without any change to it.
	Unwelcome []hypervisor.Obstacle
}

// IsStamped reports whether a fleet of novaplan's has the guest already.
func (g *Guest) IsStamped() bool { return g.Domain.Stamp != nil && g.Domain.Stamp.Cluster != "" }

// Look reads the hosts. It fails only if ctx ends, or a folder can't be listed in time. declared are the pools
// of the spec, if there is one already.
func Look(
	ctx context.Context, driver hypervisor.Driver, targets []hypervisor.Target, declared ...spec.Pool,
) (*Fleet, error) {
	hosts, conns := make([]*Host, len(targets)), make([]hypervisor.Host, len(targets))
	loop.Parallel(len(targets), parallel, func(i int) {
		h := &Host{Target: targets[i]}
		conns[i], h.Err = driver.Open(ctx, h.Target)
		if h.Err == nil {
			h.Err = h.read(ctx, conns[i])
		}
		hosts[i] = h
	})
	fleet := &Fleet{}
	var surveyors []hypervisor.StorageSurveyor // parallel to fleet.Hosts; nil for a host that is none
	var destinations []*portability.Destination
	for i, h := range hosts {
		if conns[i] != nil {
			defer conns[i].Close()
		}
		if h.Err != nil {
			fleet.Silent = append(fleet.Silent, h)
			continue
		}
		defer hypervisor.ShowWait(conns[i], hypervisor.Measuring)()
		surveyor, _ := conns[i].(hypervisor.StorageSurveyor)
		fleet.Hosts, surveyors = append(fleet.Hosts, h), append(surveyors, surveyor)
		destinations = append(destinations, &portability.Destination{Host: conns[i]})
	}
	fleet.surveyFolders(hypervisor.ForMeasuring(ctx), surveyors, declared)
	for _, h := range fleet.Hosts {
		if h.Err != nil {
			return nil, fmt.Errorf("%w; %s", h.Err, hypervisor.TimedOut(h.Err).Advice())
		}
	}
	fleet.judgeMoves(ctx, destinations, declared)
	return fleet, ctx.Err()
}

// Capabilities returns the capabilities of the hosts that answer, by the names of their targets.
func Capabilities(
	ctx context.Context, driver hypervisor.Driver, targets []hypervisor.Target,
) map[string]map[string]string {
	hosts := make([]Host, len(targets))
	loop.Parallel(len(targets), parallel, func(i int) {
		conn, err := driver.Open(ctx, targets[i])
		if err == nil {
			defer conn.Close()
			err = hosts[i].readInfo(ctx, conn)
		}
		hosts[i].Err = err
	})
	reported := map[string]map[string]string{}
	for i := range hosts {
		if hosts[i].Err == nil {
			reported[targets[i].Name] = hosts[i].Info.Capabilities
		}
	}
	return reported
}

func (h *Host) readInfo(ctx context.Context, conn hypervisor.Host) (err error) {
	if remote, ok := conn.(hypervisor.Remote); ok {
		done := remote.ShowWait(hypervisor.Connecting)
		err = remote.Connect(ctx)
		done()
		if err != nil {
			return err
		}
	}
	defer hypervisor.ShowWait(conn, hypervisor.Reading)()
	h.Info, err = conn.HostInfo(ctx)
	return err
}

func (h *Host) read(ctx context.Context, conn hypervisor.Host) (err error) {
	if err := h.readInfo(ctx, conn); err != nil {
		return err
	}
	defer hypervisor.ShowWait(conn, hypervisor.Reading)()
	h.Claim, err = conn.GetClaim(ctx)
	if isUnanswered(err) {
		return err
	}
	h.Networks, err = hypervisor.SurveyNetworks(ctx, conn)
	if err != nil {
		return err
	}
	if surveyor, ok := conn.(hypervisor.StorageSurveyor); ok {
		h.Pools, err = surveyor.SurveyPools(hypervisor.ForMeasuring(ctx))
		if isUnanswered(err) {
			return err
		}
		// The pools that a fleet has left say nothing about how the host is meant to be used.
		h.Pools = slices.DeleteFunc(h.Pools, func(p hypervisor.FoundPool) bool { return p.Own })
	}
	domains, err := conn.ListDomains(ctx)
	if err != nil {
		return err
	}
	for _, d := range domains {
		g := &Guest{Host: h, Domain: d}
		switch {
		case g.IsStamped():
		case d.Held: // An inspection would wait for it.
			g.Err = fmt.Errorf("%w: a call on its host holds it", hypervisor.ErrState)
		default:
			g.Found, g.Err = conn.InspectDomain(ctx, d.UUID)
		}
		if isUnanswered(g.Err) {
			return g.Err
		}
		if !errors.Is(g.Err, hypervisor.ErrNotFound) {
			h.Guests = append(h.Guests, g)
		}
	}
	return nil
}

// isUnanswered reports whether the host itself is silent. One of its daemons may be missing, which is doctor's matter.
func isUnanswered(err error) bool {
	return errors.Is(err, hypervisor.ErrUnreachable) && hypervisor.FailedSubdriver(err) == ""
}

// parallel is how many hosts are read at once.
const parallel = 16
