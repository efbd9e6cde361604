package libvirt

import (
	"context"
	"errors"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"
)

// CompareCPU implements hypervisor.Facts.
func (h *host) CompareCPU(ctx context.Context, cpu string) (string, error) {
	if cpu == "" {
		return "", nil
	}
	_, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int32, error) {
		return rpc.ConnectCompareHypervisorCPU(nil, nil, nil, nil, cpu,
			uint32(golibvirt.ConnectCompareCPUFailIncompatible))
	})
	if libvirtErr := (golibvirt.Error{}); errors.As(err, &libvirtErr) &&
		hasErrorCode(err, golibvirt.ErrCPUIncompatible) {
		return missingCPUFeatures(libvirtErr.Message), nil
	}
	return "", h.failRead("compare a CPU", err)
}

// missingCPUFeatures extracts the missing features from libvirt's message about an incompatible CPU.
func missingCPUFeatures(message string) string {
	if _, features, named := strings.Cut(message, "required features: "); named {
		return features
	}
	_, reason, _ := strings.Cut(message, "incompatible with host CPU: ")
	if reason == "" {
		return message
	}
	return reason
}
