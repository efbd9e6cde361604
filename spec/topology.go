package spec

import (
	"fmt"
	"strconv"
)

// Topology is how vCPUs appear to a guest. The zero value leaves it to the hypervisor: a socket for each.
type Topology struct{ Sockets, Cores, Threads int }

// TopologyOf reads Nova's image properties hw_cpu_sockets, hw_cpu_cores and hw_cpu_threads. Of those that an image
// doesn't have, the first one gets what is left of the vCPUs.
func TopologyOf(properties map[string]string, vcpus int) (Topology, error) {
	var t Topology
	parts := []struct {
		property string
		n        *int
	}{{"hw_cpu_sockets", &t.Sockets}, {"hw_cpu_cores", &t.Cores}, {"hw_cpu_threads", &t.Threads}}
	product, said := 1, ""
	for _, part := range parts {
		text := properties[part.property]
		if text == "" {
			continue
		}
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return Topology{}, fmt.Errorf("%s = %q: want a whole number from 1 on", part.property, text)
		}
		*part.n, product, said = n, product*n, said+fmt.Sprintf(", %s = %d", part.property, n)
	}
	if said == "" {
		return Topology{}, nil
	}
	left, whole := vcpus/product, vcpus%product == 0
	for _, part := range parts {
		if *part.n == 0 {
			*part.n, left = left, 1
		}
	}
	if !whole || left != 1 {
		return Topology{}, fmt.Errorf("%d vCPUs don't divide into %s", vcpus, said[2:])
	}
	return t, nil
}
