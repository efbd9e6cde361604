package placement

import (
	"cmp"
	"fmt"
	"strings"
)

// causes says of each built-in filter what is wrong with the hosts that it removes. A cause shows no host's load or
// errors, so tenants may see it.
var causes = map[string]string{
	"retry":                          "left behind or tried before",
	"host":                           "other than the one that was named",
	"availability_zone":              "in another zone",
	"compute":                        "unreachable or out of service",
	"pool":                           "without its pool",
	"network":                        "without its network",
	"compatibility":                  "unable to run it",
	"compute_capabilities":           "without its flavor's capabilities",
	"image_properties":               "unfit for its image",
	"aggregate_instance_extra_specs": "outside its flavor's aggregates",
	"ram":                            "short of memory",
	"disk":                           "short of disk space",
	"volume":                         "unable to hold its volumes",
	"core":                           "short of vCPUs",
	"io_ops":                         "busy with builds and migrations",
	"num_instances":                  "at the limit of instances",
	"pci_passthrough":                "short of PCI devices",
	"numa_topology":                  "without room in NUMA cells",
	"server_group_affinity":          "apart from its affinity group",
	"server_group_anti_affinity":     "taken by its anti-affinity group",
	"same_host":                      "ruled out by same_host",
	"different_host":                 "ruled out by different_host",
}

// DescribeRejections counts the rejected hosts by their causes: "9 in another zone, 2 short of memory".
func DescribeRejections(all []Rejection) string {
	parts := make([]string, len(all))
	for i, r := range all {
		parts[i] = fmt.Sprintf("%d %s", r.Hosts, Cause(r.Filter))
	}
	return strings.Join(parts, ", ")
}

// Cause says what is wrong with the hosts that a filter removes, in words that follow their number.
func Cause(filter string) string { return cmp.Or(causes[filter], "ruled out by the filter "+filter) }
