package render

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// hostIndex indexes the hosts of a plan.
type hostIndex struct {
	hosts []wire.PlanHost
	at    map[string]int
	names map[string]bool
}

func newHostIndex(hosts []wire.PlanHost) *hostIndex {
	f := &hostIndex{hosts: hosts, at: make(map[string]int, len(hosts)), names: map[string]bool{}}
	for i := range hosts {
		f.at[hosts[i].Address], f.names[hosts[i].Name] = i, true
	}
	return f
}

// name returns the display name of a host.
func (x *hostIndex) name(address string) string {
	if i, ok := x.at[address]; ok && x.hosts[i].Name != "" {
		return x.hosts[i].Name
	}
	if _, key := splitAddress(address); key != "" {
		return displayKey(key)
	}
	return strings.TrimPrefix(address, "host.")
}

// maxListedRows is the number of instances up to which each one's host is listed.
const maxListedRows = 4

// destinations describes the destinations of a group: "primary on a2, standby on b2", or with counts per zone, "az1 19:
// a1 x4 a2-a6 x3".
func (x *hostIndex) destinations(rows []*wire.Change) string {
	if len(rows) == 1 {
		return "on " + x.name(rows[0].To)
	}
	if len(rows) <= maxListedRows {
		parts := make([]string, len(rows))
		for i, c := range rows {
			_, key := splitAddress(c.Address)
			parts[i] = displayKey(key) + " on " + x.name(c.To)
		}
		return strings.Join(parts, ", ")
	}
	counts := make([]int, len(x.hosts))
	for _, c := range rows {
		if i, ok := x.at[c.To]; ok {
			counts[i]++
		}
	}
	return x.byZone(counts)
}

// byZone writes the zones in the order of their first host.
func (x *hostIndex) byZone(counts []int) string {
	var order []string
	members := map[string][]int{}
	for i, n := range counts {
		if n == 0 {
			continue
		}
		zone := x.hosts[i].Zone
		if members[zone] == nil {
			order = append(order, zone)
		}
		members[zone] = append(members[zone], i)
	}
	if len(order) > maxZones {
		return fmt.Sprintf("%s, %s", Count(len(order), "zone"), x.perHost(counts))
	}
	parts := make([]string, len(order))
	for i, zone := range order {
		total := 0
		for _, h := range members[zone] {
			total += counts[h]
		}
		parts[i] = x.hostRanges(members[zone], counts)
		if zone != "" && len(order) > 1 {
			parts[i] = fmt.Sprintf("%s %d: %s", zone, total, parts[i])
		}
	}
	return strings.Join(parts, "   ")
}

// maxZones is how many zones are written one by one before only their number is given.
const maxZones = 4

// perHost summarizes the instances per host: "100 hosts, 6 to 14 each".
func (x *hostIndex) perHost(counts []int) string {
	hosts, least, most := 0, 0, 0
	for _, n := range counts {
		if n == 0 {
			continue
		}
		if hosts++; hosts == 1 {
			least = n
		}
		least, most = min(least, n), max(most, n)
	}
	if least == most {
		return fmt.Sprintf("%s, %d each", Count(hosts, "host"), most)
	}
	return fmt.Sprintf("%s, %d to %d each", Count(hosts, "host"), least, most)
}

// maxRanges is how many runs of hosts are named before only their number is given.
const maxRanges = 8

// hostRange is a range of consecutively numbered hosts that receive equally many instances.
type hostRange struct {
	first, last, hosts, each int
}

func (x *hostIndex) hostRanges(hosts, counts []int) string {
	var runs []hostRange
	least, most := counts[hosts[0]], counts[hosts[0]]
	for _, h := range hosts {
		n := counts[h]
		least, most = min(least, n), max(most, n)
		if last := len(runs) - 1; last >= 0 && runs[last].each == n &&
			isNextName(x.hosts[runs[last].last].Name, x.hosts[h].Name) {
			runs[last].last = h
			runs[last].hosts++
			continue
		}
		runs = append(runs, hostRange{h, h, 1, n})
	}
	if len(runs) > maxRanges {
		if least == most {
			return fmt.Sprintf("%s, %d each", Count(len(hosts), "host"), most)
		}
		return fmt.Sprintf("%s, %d to %d each", Count(len(hosts), "host"), least, most)
	}
	parts := make([]string, len(runs))
	for i, r := range runs {
		parts[i] = x.hosts[r.first].Name
		if r.hosts > 1 {
			parts[i] += "-" + x.hosts[r.last].Name
		}
		if r.each > 1 {
			parts[i] += " x" + strconv.Itoa(r.each)
		}
	}
	return strings.Join(parts, " ")
}

// isNextName reports whether b is a's name with the next number: a2 after a1.
func isNextName(a, b string) bool {
	prefixA, n, okA := splitNumber(a)
	prefixB, m, okB := splitNumber(b)
	return okA && okB && prefixA == prefixB && m == n+1
}

func splitNumber(name string) (prefix string, n int, ok bool) {
	digits := len(name)
	for digits > 0 && name[digits-1] >= '0' && name[digits-1] <= '9' {
		digits--
	}
	n, err := strconv.Atoi(name[digits:])
	return name[:digits], n, err == nil
}
