package domainxml

import "github.com/novaplan/novaplan/spec"

// cpuLimits are the children of <cputune> that limit processor time.
type cpuLimits struct {
	Shares int64 `xml:"shares,omitempty"`
	Period int64 `xml:"period,omitempty"`
	Quota  int64 `xml:"quota,omitempty"`
}

func (d *domain) limitCPU(t spec.Tuning) {
	if limits := (cpuLimits{t.CPUShares, t.CPUPeriod, t.CPUQuota}); limits != (cpuLimits{}) {
		d.CPUTune = &limits
	}
}

type bandwidth struct {
	Inbound  *rate `xml:"inbound"`
	Outbound *rate `xml:"outbound"`
}

type rate struct {
	Average int64 `xml:"average,attr"`
	Peak    int64 `xml:"peak,attr,omitempty"`
	Burst   int64 `xml:"burst,attr,omitempty"`
}

func bandwidthElement(t spec.Tuning) *bandwidth {
	var b bandwidth
	if t.Inbound.Average > 0 {
		b.Inbound = new(rate(t.Inbound))
	}
	if t.Outbound.Average > 0 {
		b.Outbound = new(rate(t.Outbound))
	}
	if b == (bandwidth{}) {
		return nil
	}
	return &b
}
