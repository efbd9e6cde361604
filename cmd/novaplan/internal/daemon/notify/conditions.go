package notify

import (
	"cmp"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/attention"
)

// condition is an item that needs attention, with the time at which this member first found it.
type condition struct {
	text, severity string
	delay          time.Duration
	since          time.Time
	isUrgent       bool // it is critical, or the shutdown of the site
}

func (c condition) isDue(now time.Time) bool { return c.text != "" && now.Sub(c.since) >= c.delay }

// conditions is indexed by joinKey.
type conditions map[string]condition

// joinKey returns a key as the record stores it.
func joinKey(k attention.Key) string {
	return strings.ToValidUTF8(string(k.Kind)+"\t"+k.Detail+"\t"+k.Subject, "?") // A stamp can have any bytes.
}

func splitKey(key string) attention.Key {
	kind, rest, _ := strings.Cut(key, "\t")
	detail, subject, _ := strings.Cut(rest, "\t")
	return attention.Key{Kind: Kind(kind), Subject: subject, Detail: detail}
}

// inheritedWithin is how long a new leader takes what it finds for something that began before its term.
const inheritedWithin = 30 * time.Second

// next returns the conditions of a list. One that can't be judged now keeps its beginning but has no text, so that
// attempts at a repair don't put its notification off for ever. led is when this member began to lead.
func (last conditions) next(list attention.List, now, led time.Time) conditions {
	all := conditions{}
	for key, c := range last {
		if list.IsUndecided(splitKey(key)) {
			all[key] = condition{since: c.since}
		}
	}
	for _, item := range list.Items {
		if item.Kind == fencing || item.Kind == noLeader || item.Audience == attention.TenantOnly {
			continue // Events, tellOfLeader and the item about the cause tell of these.
		}
		key := joinKey(item.Key)
		if item.Severity == wire.SeverityInfo && !item.IsNews {
			all[key] = condition{}
			continue
		}
		c := condition{
			text: shorten(item.Problem, maxNoticeText/2) + ". To do: " + item.Remedy, severity: item.Severity,
			delay: item.Delay, since: cmp.Or(last[key].since, now),
			isUrgent: item.Severity == wire.SeverityCritical || key == siteKey,
		}
		if c.isUrgent && c.since.Sub(led) < inheritedWithin {
			c.delay = 0
		}
		all[key] = c
	}
	return all
}

// ConvertMembers returns members as package attention takes them.
func ConvertMembers(known []cluster.MemberInfo) (all []attention.Member) {
	for _, m := range known {
		all = append(all, attention.Member{
			ID: m.ID, IsLeader: m.Leader, IsVoter: m.Voter, Problem: m.Problem, ClockProblem: m.ClockProblem,
			IsSilent:        !m.Healthy && (m.LastContact < 0 || m.LastContact > silentAfter),
			IsRestarting:    m.WasStopped && m.LastContact >= 0 && m.LastContact < restartTime,
			CertificateEnds: m.CertificateEnds, AuthorityEnds: m.AuthorityEnds, Names: m.CertificateNames,
			Version: m.Version, Level: m.Level, Uptime: m.Uptime,
		})
	}
	return all
}

// silentAfter tells an unhealthy member that is down from one that answers.
const silentAfter = 3 * time.Second

// restartTime is how long a server that was stopped on purpose may stay away without a notice. That ends before the
// leader would remove it.
const restartTime = 9 * time.Minute

// heardWithin is how recently a member must have answered to be left the telling that there is no leader.
const heardWithin = 20 * time.Second

// describeNoLeader returns what a member without a leader says. Of the members that hear each other only the first by
// name speaks, and the others get "".
func describeNoLeader(self string, members []cluster.MemberInfo) string {
	var silent []string
	for _, m := range members {
		if m.LastContact < 0 || m.LastContact > heardWithin {
			silent = append(silent, m.ID)
		} else if m.ID < self {
			return ""
		}
	}
	text := "it knows no leader, and without one nothing is fenced, repaired or reported"
	if len(silent) > 0 {
		text += "; it doesn't hear " + strings.Join(silent, ", ")
	}
	return text
}
