package metrics

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/observe/usage"
)

// The metrics of what guests really use. An instance's have no host label, so that a migration doesn't end its series.
var (
	descHostUsage     = usageDescs("host_guests_", "host")
	descInstanceUsage = usageDescs("instance_", "address")
)

func usageDescs(of, label string) []*prometheus.Desc {
	return []*prometheus.Desc{
		usage.CPU:        gauge(of+"cpu_seconds_total", "Processor time used on the host.", label),
		usage.DiskRead:   gauge(of+"disk_read_bytes_total", "Read from all disks.", label),
		usage.DiskWrite:  gauge(of+"disk_written_bytes_total", "Written to all disks.", label),
		usage.NetworkIn:  gauge(of+"network_receive_bytes_total", "Received on all NICs.", label),
		usage.NetworkOut: gauge(of+"network_transmit_bytes_total", "Sent on all NICs.", label),
		usage.Memory:     gauge(of+"memory_used_bytes", "Memory in use without caches, as the guest says.", label),
		usage.Resident:   gauge(of+"memory_resident_bytes", "Memory that QEMU takes on the host.", label),
	}
}

func (c *collector) collectUsage(st state.State, out chan<- prometheus.Metric) {
	sampler := c.Sampler()
	if sampler == nil || st.Desired == nil {
		return
	}
	send := func(descs []*prometheus.Desc, s *usage.Sample, label string) {
		for i, desc := range descs {
			kind, value := prometheus.GaugeValue, s.Now[i]
			if i < usage.Memory {
				kind, value = prometheus.CounterValue, s.Total[i]
			}
			if !math.IsNaN(value) {
				out <- prometheus.MustNewConstMetric(desc, kind, value, label)
			}
		}
	}
	hosts, instances := sampler.Latest()
	for i := range hosts {
		if h := st.Desired.Index.Hosts[hosts[i].Address]; h != nil {
			send(descHostUsage, &hosts[i], h.Name)
		}
	}
	for i := 0; c.AllInstances && i < len(instances); i++ {
		send(descInstanceUsage, &instances[i], string(instances[i].Address))
	}
}
