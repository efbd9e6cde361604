// Package baseline finds the CPU with which a new guest can move among hosts that differ. Begin at [CPU].
//
// Only the newest libvirt understands the descriptions of all processors, so it computes their baseline. It may name
// models and features that older ones don't know, so each host that can't take the result restates it in its own terms,
// the oldest last.
package baseline

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// A group counts as silent if none of its first maxAsked members answers within answerTimeout.
const (
	maxAsked      = 3
	answerTimeout = 5 * time.Second
)

// Request describes where a guest is created and where it may move.
type Request struct {
	Origin       compat.Host
	Host         hypervisor.Facts // the connection to the origin
	Destinations []compat.Group
	Connect      func(context.Context, spec.Address) (hypervisor.Host, error)
}

// Result is the CPU for a guest.
type Result struct {
	CPU      string      // a hypervisor.Definition.CPU
	Excluded []Exclusion // the destinations that may be unable to run it
}

// Exclusion is a group of hosts that a CPU is not known to fit.
type Exclusion struct {
	Hosts  []spec.Address
	Reason string // a predicate such as "lacks avx2"
}

// Describe returns the facts about a host that has just been read. block may be nil.
func Describe(info hypervisor.HostInfo, block *spec.Host) compat.Host {
	h := compat.Describe(&state.Inventory{
		Arch: info.Arch, VirtTypes: info.VirtTypes, Machine: info.Machine, CPU: info.CPU,
		Capabilities: info.Capabilities,
	}, block)
	h.Libvirt, h.QEMU = info.LibvirtVersion, info.HypervisorVersion
	return h
}

// CPU returns the richest CPU that the origin shares with its destinations, or else the origin's own. It makes no call
// if all have the same processor. It fails only if the origin doesn't answer or a connection breaks meanwhile, because
// a guest keeps its CPU for life and another try may give a better one.
func CPU(ctx context.Context, req Request) (Result, error) {
	if !req.Origin.KVM {
		return Result{CPU: emulatedCPU(req.Origin, req.Destinations)}, nil
	}
	cpus := []string{req.Origin.CPU}
	for _, g := range req.Destinations {
		if g.CPU != "" && !slices.Contains(cpus, g.CPU) {
			cpus = append(cpus, g.CPU)
		}
	}
	if len(cpus) == 1 || req.Origin.CPU == "" {
		return Result{CPU: req.Origin.CPU}, nil
	}
	peers, silent := req.connectAll(ctx)
	cpu, err := intersect(ctx, peers[0].conn, cpus)
	for i := 1; i < len(peers) && err == nil; i++ {
		cpu, err = peers[i].restate(ctx, peers[0].conn, cpu)
	}
	if err != nil {
		return Result{}, err
	}
	switch lacks, err := req.Host.CompareCPU(ctx, cpu); {
	case hypervisor.IsUnanswered(err):
		return Result{}, err
	case err != nil || lacks != "":
		cpu = req.Origin.CPU
	}
	return Result{CPU: cpu, Excluded: append(silent, findExcluded(ctx, peers, cpu)...)}, ctx.Err()
}

// emulatedCPU returns "", which is all that QEMU emulates, only if that is the same on every host. Otherwise a guest
// would lose instructions in a migration, and libvirt wouldn't notice.
func emulatedCPU(origin compat.Host, destinations []compat.Group) string {
	oldest, alike := origin.QEMU, origin.Libvirt >= hypervisor.MaximumCPUSince
	for _, g := range destinations {
		oldest = min(oldest, g.QEMU)
		alike = alike && g.QEMU/1000 == origin.QEMU/1000 && g.Libvirt >= hypervisor.MaximumCPUSince
	}
	if alike || origin.Arch != "x86_64" {
		return ""
	}
	return hypervisor.EmulatedCPU(oldest)
}

// peer is a group with a connection to one of its members.
type peer struct {
	compat.Group
	conn hypervisor.Facts
}

// connectAll returns the origin and the other groups that answer, with the newest software first.
func (req Request) connectAll(ctx context.Context) (peers []peer, silent []Exclusion) {
	peers = []peer{{compat.Group{Host: req.Origin}, req.Host}}
	for _, g := range req.Destinations {
		if g.Host == req.Origin || g.CPU == "" {
			continue
		}
		if conn := req.connectAny(ctx, g.Members); conn != nil {
			peers = append(peers, peer{g, conn})
		} else {
			silent = append(silent, Exclusion{g.Members, "doesn't answer"})
		}
	}
	// Ties are broken by the CPU, so that the result doesn't depend on the origin.
	slices.SortStableFunc(peers, func(a, b peer) int {
		return cmp.Or(cmp.Compare(b.Libvirt, a.Libvirt), cmp.Compare(b.QEMU, a.QEMU), cmp.Compare(a.CPU, b.CPU))
	})
	return peers, silent
}

// connectAny returns a connection to one of the hosts, or nil.
func (req Request) connectAny(ctx context.Context, hosts []spec.Address) hypervisor.Facts {
	for _, address := range hosts[:min(len(hosts), maxAsked)] {
		conn, err := req.Connect(ctx, address)
		if err != nil {
			continue
		}
		brief, cancel := context.WithTimeout(ctx, hypervisor.Allow(conn, answerTimeout))
		_, err = conn.HostInfo(brief)
		cancel()
		if err == nil {
			return conn
		}
	}
	return nil
}

// intersect returns the baseline of the first CPU and the others, skipping CPUs that the host refuses.
func intersect(ctx context.Context, host hypervisor.Facts, cpus []string) (string, error) {
	if common, err := host.BaselineCPU(ctx, cpus); err == nil || hypervisor.IsUnanswered(err) {
		return common, err
	}
	common := cpus[0]
	for _, other := range cpus[1:] {
		switch next, err := host.BaselineCPU(ctx, []string{common, other}); {
		case err == nil:
			common = next
		case hypervisor.IsUnanswered(err):
			return "", err
		}
	}
	return common, nil
}

// restate returns cpu without the model and features that the peer doesn't know, or unchanged if that isn't possible.
func (p peer) restate(ctx context.Context, newest hypervisor.Facts, cpu string) (string, error) {
	if lacks, err := p.conn.CompareCPU(ctx, cpu); err == nil && lacks == "" || hypervisor.IsUnanswered(err) {
		return cpu, err
	}
	restated, err := newest.ExpandCPU(ctx, cpu)
	if err == nil {
		restated, err = p.conn.BaselineCPU(ctx, []string{p.CPU, restated})
	}
	if err != nil && !hypervisor.IsUnanswered(err) {
		return cpu, nil
	}
	return restated, err
}

func findExcluded(ctx context.Context, peers []peer, cpu string) []Exclusion {
	var excluded []Exclusion
	for _, p := range peers {
		if len(p.Members) == 0 { // the origin
			continue
		}
		switch lacks, err := p.conn.CompareCPU(ctx, cpu); {
		case err != nil:
			excluded = append(excluded, Exclusion{p.Members, "can't tell: " + err.Error()})
		case lacks != "":
			excluded = append(excluded, Exclusion{p.Members, "lacks " + lacks})
		}
	}
	return excluded
}
