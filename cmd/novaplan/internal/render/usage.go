package render

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// usageTable lists what instances and the guests of each host really use, if the status has that.
func usageTable(s *wire.Status, o Options) string {
	t := o.Table()
	t.Row("USED BY", "CPUS", "MEMORY", "RESIDENT", "DISK READ", "DISK WRITE", "NET IN", "NET OUT")
	bytes := func(n *float64, suffix string) string {
		if n == nil {
			return "-"
		}
		return phrase.Bytes(int64(*n)) + suffix
	}
	row := func(name string, u *wire.Usage, ofCPUs, ofMemory string) {
		cpus := "-"
		if u.CPUs != nil {
			cpus = fmt.Sprintf("%.2f%s", *u.CPUs, ofCPUs)
		}
		t.Row(name, cpus, bytes(u.Memory, ofMemory), bytes(u.Resident, ""), bytes(u.DiskRead, "/s"),
			bytes(u.DiskWrite, "/s"), bytes(u.NetworkIn, "/s"), bytes(u.NetworkOut, "/s"))
	}
	for i := range s.Instances {
		if in := &s.Instances[i]; in.Usage != nil {
			row(in.Address, in.Usage, fmt.Sprint(" of ", in.VCPUs), " of "+MiB(in.MemoryMiB))
		}
	}
	for i := range s.Hosts {
		if h := &s.Hosts[i]; h.Usage != nil {
			row("guests of "+h.Name, h.Usage, "", "")
		}
	}
	return textIf(len(t.rows) > 1, "\n"+t.String())
}
