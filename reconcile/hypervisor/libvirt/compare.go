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
	_, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (int32, error) {
		return rpc.ConnectCompareHypervisorCPU(nil, nil, nil, nil, cpu,
			uint32(golibvirt.ConnectCompareCPUFailIncompatible))
	})
	if said := (golibvirt.Error{}); errors.As(err, &said) && saidCode(err, golibvirt.ErrCPUIncompatible) {
		return lackOf(said.Message), nil
	}
	return "", h.fail("compare a CPU", err, false)
}

// lackOf takes the features out of what libvirt says of a CPU that it can't give.
func lackOf(message string) string {
	if _, features, named := strings.Cut(message, "required features: "); named {
		return features
	}
	_, why, _ := strings.Cut(message, "incompatible with host CPU: ")
	if why == "" {
		return message
	}
	return why
}
