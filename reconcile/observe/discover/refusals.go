package discover

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Refusals returns, for each guest that must be left alone, the reason as a clause and what would lift it. declared
// has the paths of the folders that a spec says all hosts share. Guests with our stamp are left out.
func (f *Fleet) Refusals(declared []string) map[*Guest]string {
	j := judge{Fleet: f, declared: declared, byUUID: map[string][]*Guest{}, users: map[string][]*Guest{},
		overlays: map[string][]*Guest{}}
	for _, h := range f.Hosts {
		for _, g := range h.Guests {
			j.add(g)
		}
	}
	refusals := map[*Guest]string{}
	for _, same := range j.byUUID {
		for _, g := range same {
			if why := j.refuse(g); why != "" && !g.IsStamped() {
				refusals[g] = why
			}
		}
	}
	return refusals
}

type judge struct {
	*Fleet
	declared []string
	byUUID   map[string][]*Guest
	users    map[string][]*Guest // by the paths of their disks
	overlays map[string][]*Guest // by the paths of their backing files
}

func (j *judge) add(g *Guest) {
	j.byUUID[g.Domain.UUID] = append(j.byUUID[g.Domain.UUID], g)
	for _, file := range g.Domain.Disks {
		j.users[file] = append(j.users[file], g)
	}
	for _, d := range g.Found.Disks {
		j.users[d.Path] = append(j.users[d.Path], g)
		for _, file := range d.Backing {
			j.overlays[file] = append(j.overlays[file], g)
		}
	}
}

func (j *judge) refuse(g *Guest) string {
	for _, m := range g.Found.Managers {
		if m.Forbids && (m.Name != spec.Nova || !g.Host.NovaComputeOff) {
			return m.Name + " manages it; " + m.Advice
		}
	}
	switch d, same := g.Domain, j.byUUID[g.Domain.UUID]; {
	case d.Migrating || d.Power == hypervisor.PowerIncoming:
		return "it is being migrated; wait until it has arrived"
	case len(same) > 1:
		var hosts []string
		for _, twin := range same {
			hosts = append(hosts, twin.Host.Target.Name)
		}
		return "its UUID is defined on " + strings.Join(hosts, " and ") + ", as under Pacemaker; " +
			"remove it from that tool, and undefine it on all hosts but one"
	case !d.Persistent:
		return fmt.Sprintf("it is transient, and gone when it stops; "+
			"`virsh dumpxml --security-info %s | virsh define /dev/stdin` makes it persistent", d.UUID)
	case g.Err != nil:
		return "it can't be inspected: " + g.Err.Error()
	}
	return j.refuseDisks(g)
}

func (j *judge) refuseDisks(g *Guest) string {
	for _, d := range g.Found.Disks {
		if !Owns(d) {
			continue
		}
		if d.Missing {
			return "its disk " + d.Path + " is missing; mount its storage, or take the disk out of the domain"
		}
		if other := j.rival(g, d.Path, j.users); other != "" {
			return other + " has its disk " + d.Path + " too; detach it from one of them"
		}
		if other := j.rival(g, d.Path, j.overlays); other != "" {
			return "its disk " + d.Path + " is a backing file of " + other +
				", which a start or a termination would ruin; `virsh blockpull` separates them"
		}
	}
	return ""
}

// rival names another guest in index for which a path means the same file as for g, or returns "".
func (j *judge) rival(g *Guest, file string, index map[string][]*Guest) string {
	folder := j.FolderOf(file)
	for _, other := range index[file] {
		if other != g && (other.Host == g.Host || slices.Contains(j.declared, path.Dir(file)) ||
			folder != nil && slices.Contains(folder.SharedWith(g.Host), other.Host)) {
			return other.Domain.Name + " on " + other.Host.Target.Name
		}
	}
	return ""
}
