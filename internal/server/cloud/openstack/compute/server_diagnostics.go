package compute

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// guestStats are a guest's statistics by libvirt's names. One that is missing is written as null.
type guestStats map[string]any

// counter is one figure of a device: libvirt's name, and Nova's before microversion 2.48 and from then on.
type counter struct{ stat, legacy, field string }

// deviceKind describes the statistics of the vCPUs, the disks or the NICs.
type deviceKind struct {
	name, group, count string // Nova's word, and libvirt's prefix and name of their number
	counters           []counter
}

var deviceKinds = []deviceKind{
	{"cpu", "vcpu", "vcpu.current", []counter{{"time", "time", "time"}, {field: "utilisation"}}},
	{"disk", "block", "block.count", []counter{
		{"rd.bytes", "read", "read_bytes"}, {"rd.reqs", "read_req", "read_requests"},
		{"wr.bytes", "write", "write_bytes"}, {"wr.reqs", "write_req", "write_requests"},
		{"errors", "errors", "errors_count"},
	}},
	{"nic", "net", "net.count", []counter{
		{"rx.bytes", "rx", "rx_octets"}, {"rx.pkts", "rx_packets", "rx_packets"}, {"rx.drop", "rx_drop", "rx_drop"},
		{"tx.bytes", "tx", "tx_octets"}, {"tx.pkts", "tx_packets", "tx_packets"}, {"tx.drop", "tx_drop", "tx_drop"},
		{"rx.errs", "rx_errors", "rx_errors"}, {"tx.errs", "tx_errors", "tx_errors"},
		{"mac", "", "mac_address"}, {field: "rx_rate"}, {field: "tx_rate"},
	}},
}

func showDiagnostics(r *rest.Request, s *cloud.Server) error {
	if err := r.View.RequireAdmin("read a server's diagnostics"); err != nil {
		return err
	}
	if s.Host == nil || s.Power != spec.Running && s.Power != spec.Rescued {
		return cloud.Errorf(cloud.Conflict, "Instance %s has diagnostics only while it runs.", s.ID)
	}
	stats, err := r.Cloud.Controller.GuestStats(r.Context(), s.Address)
	if err != nil {
		return err
	}
	if r.Version < 48 {
		return r.OK(guestStats(stats).flat())
	}
	o := guestStats(stats).byDevice()
	maps.Copy(o, rest.Object{
		"state": "running", "driver": "libvirt", "hypervisor": rest.OrNull(s.Have.VirtType), "hypervisor_os": "linux",
		"config_drive": slices.ContainsFunc(s.Have.Disks, func(d state.Disk) bool { return d.Role == "config" }),
		"uptime":       nil, // libvirt doesn't tell when a guest was started.
	})
	return r.OK(o)
}

func (g guestStats) count(kind deviceKind) int {
	n, _ := g[kind.count].(int64)
	return int(n)
}

func (g guestStats) of(kind deviceKind, device int, stat string) any {
	return g[fmt.Sprintf("%s.%d.%s", kind.group, device, stat)]
}

func (g guestStats) mebibytes(stat string) any {
	if kib, ok := g[stat].(int64); ok {
		return kib >> 10
	}
	return nil
}

// flat returns the form from before microversion 2.48, whose keys begin with the names of the devices.
func (g guestStats) flat() rest.Object {
	o := rest.Object{"memory": g["balloon.maximum"], "memory-actual": g["balloon.current"]}
	for _, stat := range []string{"rss", "available", "usable", "unused", "swap_in", "swap_out"} {
		o["memory-"+stat] = g["balloon."+stat]
	}
	for _, kind := range deviceKinds {
		for i := range g.count(kind) {
			name, _ := g.of(kind, i, "name").(string)
			for _, c := range kind.counters {
				if c.legacy != "" {
					o[cmp.Or(name, kind.name+strconv.Itoa(i))+"_"+c.legacy] = g.of(kind, i, c.stat)
				}
			}
		}
	}
	maps.DeleteFunc(o, func(_ string, value any) bool { return value == nil })
	return o
}

// byDevice returns the counters as microversion 2.48 has them.
func (g guestStats) byDevice() rest.Object {
	memory := rest.Object{"maximum": g.mebibytes("balloon.maximum"), "used": g.mebibytes("balloon.current")}
	o := rest.Object{"memory_details": memory}
	for _, kind := range deviceKinds {
		details := make([]rest.Object, g.count(kind))
		for i := range details {
			details[i] = (rest.Object{})
			if kind.name == "cpu" {
				details[i]["id"] = i
			}
			for _, c := range kind.counters {
				details[i][c.field] = g.of(kind, i, c.stat)
			}
		}
		o[kind.name+"_details"], o["num_"+kind.name+"s"] = details, len(details)
	}
	return o
}
