package fitness

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/internal/alike"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/spec"
)

// The topics that Judge adds to those of checks and settings.
const (
	TopicKey   = "secrets key"
	TopicHosts = "hosts"
)

// member is one whose report is known.
type member struct {
	cluster.MemberInfo
	report Report
}

// Judge returns what each member lacks, by its ID. It has no entry for one of which that is unknown, because it is
// starting, unhealthy or of an older release. isUp is HostTracker.IsUp.
func Judge(members []cluster.MemberInfo, isUp func(spec.Address) bool) map[string][]attention.Lack {
	var known []member
	var leader *member
	for _, info := range members {
		m := member{MemberInfo: info}
		if info.Healthy && json.Unmarshal(info.Report, &m.report) == nil {
			known = append(known, m)
			if m.Leader {
				leader = &m
			}
		}
	}
	if leader == nil {
		return nil
	}
	all := map[string][]attention.Lack{}
	for _, m := range known {
		all[m.ID] = slices.Concat(listFindings(m, known), compareKeys(m, *leader), listHosts(m, isUp),
			compareSettings(m, known))
	}
	return all
}

// listFindings returns one lack for each topic of a member's findings, with the severity of the first. The verdict
// doesn't depend on who leads.
func listFindings(m member, all []member) (lacks []attention.Lack) {
	for _, f := range m.report.Findings {
		isSpared := func(other member) bool { return !slices.Contains(other.report.Findings, f) }
		if f.IsRelative && !slices.ContainsFunc(all, isSpared) {
			continue
		}
		problem, remedy, _ := strings.Cut(f.Line, "\n")
		if f.Line == hangLine {
			problem = "its own check of its " + f.Topic + " doesn't end"
		}
		remedy = cmp.Or(remedy, "mend that on server "+m.ID)
		if len(lacks) == 0 || lacks[len(lacks)-1].Topic != f.Topic {
			lacks = append(lacks, attention.Lack{
				Topic: f.Topic, Problem: problem, Remedy: remedy, Kind: f.Kind, Severity: f.Severity,
			})
			continue
		}
		last := &lacks[len(lacks)-1]
		last.Problem += "; " + problem
		if !strings.Contains(last.Remedy, remedy) {
			last.Remedy += "; also " + remedy
		}
	}
	return lacks
}

// compareKeys finds a difference between key files before any secret depends on it. Where one does, the member's own
// check knows better which of the files is wrong.
func compareKeys(m, leader member) []attention.Lack {
	isAboutKey := func(f Finding) bool { return f.Topic == TopicKey }
	if slices.ContainsFunc(slices.Concat(m.report.Findings, leader.report.Findings), isAboutKey) {
		return nil
	}
	lack := attention.Lack{
		Topic:  TopicKey,
		Remedy: "give all servers the same secrets_key file; `novaplan operator raft list` shows each one's key",
	}
	switch {
	case len(leader.Keys) == 0:
		return nil
	case !slices.Contains(m.Keys, leader.Keys[0]):
		lack.Problem = fmt.Sprintf("it lacks the key %s, with which %s seals secrets", leader.Keys[0], leader.ID)
	case !slices.Contains(leader.Keys, m.Keys[0]):
		lack.Problem = fmt.Sprintf("it would seal secrets with the key %s, which %s lacks", m.Keys[0], leader.ID)
	default:
		return nil
	}
	return []attention.Lack{lack}
}

func listHosts(m member, isUp func(spec.Address) bool) []attention.Lack {
	failed := slices.DeleteFunc(slices.Clone(m.report.Hosts), func(f HostFailure) bool { return !isUp(f.Host) })
	if len(failed) == 0 {
		return nil
	}
	names := alike.List(failed, func(f HostFailure) string { return string(f.Host) })
	return []attention.Lack{{
		Topic: TopicHosts, Problem: fmt.Sprintf("it can't reach %s, as the leader does: %s", names, failed[0].Why),
		Remedy: "give the server's user there the route, the key and the known_hosts that the leader has; " +
			"`novaplan doctor` tries all hosts from each server",
	}}
}
