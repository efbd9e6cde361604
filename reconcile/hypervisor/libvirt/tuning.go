package libvirt

import (
	"cmp"
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/spec"
)

// defaultCPUPeriod is the kernel's, in microseconds.
const defaultCPUPeriod = 100_000

// TuneDomain implements hypervisor.Domains. It sends only what differs, because a host may lack cgroups or tc.
func (h *host) TuneDomain(ctx context.Context, id string, macs []string, was, now spec.Tuning) error {
	var cpu, nic []golibvirt.TypedParam
	param := func(name string, value *golibvirt.TypedParamValue) golibvirt.TypedParam {
		return golibvirt.TypedParam{Field: name, Value: *value}
	}
	if now.CPUShares != was.CPUShares && now.CPUShares > 0 {
		cpu = append(cpu, param("cpu_shares", golibvirt.NewTypedParamValueUllong(uint64(now.CPUShares))))
	}
	if now.CPUPeriod != was.CPUPeriod || now.CPUQuota != was.CPUQuota {
		cpu = append(cpu,
			param("vcpu_period", golibvirt.NewTypedParamValueUllong(uint64(cmp.Or(now.CPUPeriod, defaultCPUPeriod)))),
			param("vcpu_quota", golibvirt.NewTypedParamValueLlong(cmp.Or(now.CPUQuota, -1))))
	}
	for way, b := range map[string]spec.Bandwidth{"inbound.": now.Inbound, "outbound.": now.Outbound} {
		for name, limit := range map[string]int64{"average": b.Average, "peak": b.Peak, "burst": b.Burst} {
			nic = append(nic, param(way+name, golibvirt.NewTypedParamValueUint(uint32(limit))))
		}
	}
	if now.Inbound == was.Inbound && now.Outbound == was.Outbound {
		macs = nil
	}
	return h.changeDomain(ctx, "limit", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		if len(cpu) > 0 {
			if err := rpc.DomainSetSchedulerParametersFlags(dom, cpu, uint32(golibvirt.DomainAffectLive)); err != nil {
				return err
			}
		}
		for _, mac := range macs {
			if err := rpc.DomainSetInterfaceParameters(dom, mac, nic, uint32(golibvirt.DomainAffectLive)); err != nil {
				return err
			}
		}
		return nil
	})
}
