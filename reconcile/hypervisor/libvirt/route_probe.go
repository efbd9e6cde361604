package libvirt

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// routeEnds are the connections to a migration's source and destination.
type routeEnds struct {
	source, dest *golibvirt.Libvirt
	patience     time.Duration // how long the source may take to connect
}

// These errors say how far a probe got.
var (
	errNotAccepted = errors.New("receive a probe")
	errNotSent     = errors.New("send a probe")
	errSilence     = errors.New("no answer, as if a firewall dropped the packets")
	errStalled     = errors.New("a probe connected, but didn't arrive in time")
)

// probePrefix begins the name of every probe.
const probePrefix = "np-probe-"

// prober migrates probes: tiny domains without devices. It calls the phases of libvirt's migration protocol one by one,
// as libvirt's own client does. That shows the address that the destination advertises, and which end fails, in any
// language. No phase may be skipped: a destination that gets no cookie from Begin crashes.
//
// If this process dies, the destination destroys its probe at once. The source can't be told to, because libvirt
// refuses to migrate such a domain. Its probe switches itself off, or else is found by destroyOrphanedProbes.
type prober struct {
	routeEnds
	hostname      string // the destination's
	arch, machine string
	name          string // stays the same for a pair of hosts, because libvirt keeps a log file for each name
}

func newProber(ends routeEnds) (*prober, error) {
	source, err := readProbePlatform(ends.source)
	if err != nil {
		return nil, err
	}
	dest, err := readProbePlatform(ends.dest)
	if err != nil {
		return nil, err
	}
	pair := uuid.NewSHA1(uuid.Nil, []byte(source.UUID+dest.UUID))
	p := &prober{routeEnds: ends, arch: source.Arch, name: probePrefix + pair.String()[:8]}
	p.machine, err = commonMachine(source, dest)
	if err != nil {
		return nil, err
	}
	p.hostname, err = ends.dest.ConnectGetHostname()
	return p, err
}

// maxProbes limits the probes that different processes have between the same hosts at once.
const maxProbes = 8

// start starts a probe at the source, under the first free name.
func (p *prober) start() (dom golibvirt.Domain, err error) {
	flags := golibvirt.DomainStartPaused
	if domainxml.ProbeExpires(p.arch) {
		flags = 0
	}
	for slot := range maxProbes {
		text := domainxml.MovingProbeXML(fmt.Sprintf("%s-%d", p.name, slot), uuid.NewString(), p.arch, p.machine)
		dom, err = p.source.DomainCreateXML(text, flags)
		if err == nil {
			return dom, nil
		}
		if !reply.HasCode(err, golibvirt.ErrOperationFailed) { // This is the code for a name that is taken.
			break
		}
	}
	return dom, fmt.Errorf("start a probe: %w", err)
}

// probeTransfer is a migration of a probe for which the destination is listening.
type probeTransfer struct {
	dom    golibvirt.Domain
	uri    string
	cookie []byte
	flags  golibvirt.DomainMigrateFlags
}

// sourceFlags make one job of all phases at the source.
func (t probeTransfer) sourceFlags() golibvirt.DomainMigrateFlags {
	return t.flags | golibvirt.MigrateChangeProtection
}

// migrationCancelled tells the last two phases to give a migration up.
const migrationCancelled = 1

// offer tests only whether the destination would receive a probe. It returns the address that the probe would go to.
func (p *prober) offer(address string, flags golibvirt.DomainMigrateFlags) (via string, err error) {
	return p.withTransfer(address, flags, func(probeTransfer) error { return nil })
}

// send copies a probe to the destination, and returns the address that it went to.
func (p *prober) send(address string, flags golibvirt.DomainMigrateFlags) (via string, err error) {
	return p.withTransfer(address, flags, p.perform)
}

// withTransfer runs fn between the preparation of a transfer and its cancellation.
func (p *prober) withTransfer(
	address string, flags golibvirt.DomainMigrateFlags, fn func(probeTransfer) error,
) (via string, err error) {
	dom, err := p.start()
	if err != nil {
		return address, err
	}
	defer func() { _ = p.source.DomainDestroy(dom) }() // destroyOrphanedProbes makes up for a failure.
	t := probeTransfer{dom: dom, flags: flags | golibvirt.MigrateLive}
	cookie, text, err := p.source.DomainMigrateBegin3Params(dom, nil, uint32(t.sourceFlags()))
	if err != nil {
		return address, fmt.Errorf("begin to migrate a probe: %w", err)
	}
	defer func() {
		_ = p.source.DomainMigrateConfirm3Params(dom, nil, nil, uint32(t.sourceFlags()), migrationCancelled)
	}()
	if text, err = domainxml.DropGeneratedLabels(text, ""); err != nil {
		return address, err
	}
	params := []golibvirt.TypedParam{textParam(golibvirt.MigrateParamDestXML, text)}
	if address != "" {
		params = append(params, uriParam(address))
	}
	cookie, uri, err := p.dest.DomainMigratePrepare3Params(params, cookie, uint32(t.flags))
	if reply.Is(err) {
		err = fmt.Errorf("%w: %w", errNotAccepted, err)
	}
	if err != nil {
		return address, err
	}
	defer p.cancel(t)
	t.cookie, t.uri = cookie, strings.Join(uri, "")
	return hostOf(t.uri), fn(t)
}

// cancel makes the destination discard its probe. libvirt answers with an error even if it did.
func (p *prober) cancel(t probeTransfer) {
	name := []golibvirt.TypedParam{textParam(golibvirt.MigrateParamDestName, t.dom.Name)}
	_, _, _ = p.dest.DomainMigrateFinish3Params(name, nil, uint32(t.flags), migrationCancelled)
}

// perform sends the probe's memory.
func (p *prober) perform(t probeTransfer) error {
	var connected atomic.Bool // The query has its own timer, because a hanging QEMU blocks it.
	defer time.AfterFunc(p.patience*3/4, func() { connected.Store(p.isCopying(t)) }).Stop()
	timeout := time.AfterFunc(p.patience, func() { _ = p.source.DomainDestroy(t.dom) })
	params := []golibvirt.TypedParam{textParam(golibvirt.MigrateParamURI, t.uri)}
	_, err := p.source.DomainMigratePerform3Params(t.dom, nil, params, t.cookie, t.sourceFlags())
	switch inTime := timeout.Stop(); {
	case !reply.Is(err):
		return err
	case !inTime && connected.Load():
		return errStalled
	case !inTime:
		return errSilence
	}
	return fmt.Errorf("%w: %w", errNotSent, err)
}

// isCopying reports whether the source has begun to send the probe's memory.
func (p *prober) isCopying(t probeTransfer) bool {
	_, stats, _ := p.source.DomainGetJobStats(t.dom, 0)
	return slices.ContainsFunc(stats, func(param golibvirt.TypedParam) bool {
		sent, _ := param.Value.I.(uint64)
		return param.Field == golibvirt.DomainJobMemoryProcessed && sent > 0
	})
}

// hostOf returns the host in a migration URI, which libvirt writes as tcp:HOST:PORT or tcp://HOST:PORT.
func hostOf(uri string) string {
	host, _, err := net.SplitHostPort(strings.Trim(strings.TrimPrefix(uri, "tcp:"), "/"))
	if err != nil {
		return uri
	}
	return host
}

// orphanGrace is far longer than a living process takes from the start of a probe to the start of its migration.
const orphanGrace = time.Second

// destroyOrphanedProbes removes the probes that dead processes have left. A later call makes up for a failure.
func destroyOrphanedProbes(rpc *golibvirt.Libvirt) {
	domains, _, _ := rpc.ConnectListAllDomains(1, golibvirt.ConnectListDomainsTransient)
	domains = slices.DeleteFunc(domains, func(dom golibvirt.Domain) bool { return !isIdleProbe(rpc, dom) })
	if len(domains) > 0 {
		time.Sleep(orphanGrace)
	}
	for _, dom := range domains {
		if isIdleProbe(rpc, dom) {
			_ = rpc.DomainDestroy(dom)
		}
	}
}

// isIdleProbe reports whether a domain is a probe without a job. libvirt ends the job with its owner's connection.
func isIdleProbe(rpc *golibvirt.Libvirt, dom golibvirt.Domain) bool {
	if !strings.HasPrefix(dom.Name, probePrefix) {
		return false
	}
	if job, _, err := rpc.DomainGetJobStats(dom, 0); err != nil || job != int32(golibvirt.DomainJobNone) {
		return false
	}
	text, err := rpc.DomainGetXMLDesc(dom, 0)
	if err != nil {
		return false
	}
	decoded, err := domainxml.Decode(text)
	return err == nil && decoded.Probe
}
