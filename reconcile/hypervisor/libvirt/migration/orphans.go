package migration

import (
	"slices"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// orphanGrace is far longer than a living process takes from the start of a probe to the start of its migration.
const orphanGrace = time.Second

// destroyOrphans removes the probes that dead processes have left. A later call makes up for a failure.
func destroyOrphans(rpc *golibvirt.Libvirt) {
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
	if !strings.HasPrefix(dom.Name, ProbePrefix) {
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
