package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Server is a voting member of the cluster, and where it runs.
type Server struct {
	Name    string
	Healthy bool
	Leads   bool
	Host    spec.Address // the host that carries it, or "" if none is known to
	Guest   spec.Address // the instance on Host in which it runs, if any
	Problem string       // what is wrong with its runs_on setting
}

// Servers are all voters. There are none in a folder without a server.
type Servers []Server

// CodeMajority is about a host without which the servers have no majority.
const CodeMajority = "majority"

// On returns the servers that some hosts carry.
func (all Servers) On(hosts ...spec.Address) Servers {
	return all.Where(func(s Server) bool { return s.Host != "" && slices.Contains(hosts, s.Host) })
}

// Where returns the servers that satisfy a condition.
func (all Servers) Where(is func(Server) bool) Servers {
	return slices.DeleteFunc(slices.Clone(all), func(s Server) bool { return !is(s) })
}

// String names the servers: "server a" or "servers a, b".
func (all Servers) String() string {
	var names []string
	for _, s := range all {
		names = append(names, s.Name)
	}
	if len(names) == 1 {
		return "server " + names[0]
	}
	return "servers " + strings.Join(names, ", ")
}

// DescribeLoss says how losing some servers would cost the majority, or returns "" if it wouldn't.
func (all Servers) DescribeLoss(lost Servers) string {
	lost = lost.Where(func(s Server) bool { return s.Healthy })
	dead := all.Where(func(s Server) bool { return !s.Healthy })
	left := len(all) - len(dead) - len(lost)
	if len(lost) == 0 || 2*left > len(all) {
		return ""
	}
	text := fmt.Sprintf("without %s, %d of %d servers would be left, which is no majority", lost, left, len(all))
	if len(dead) > 0 {
		text += fmt.Sprintf(" (unhealthy: %s)", dead)
	}
	return text
}

// ObjectToService is DescribeLoss for a roll. It accepts the reboot of the only server's host: that can't be avoided,
// and the server returns with its host.
func (all Servers) ObjectToService(lost Servers) string {
	if len(all) == 1 && all[0].Guest == "" {
		return ""
	}
	return all.DescribeLoss(lost)
}
