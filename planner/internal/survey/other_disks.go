package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// FreezeOtherDisks reports the instances whose domains have other disks than the record, with the way out, and returns
// their addresses to be held. Nothing is recorded, so this ends when the domain has the recorded disks again.
//
// The report is an error if the guest would otherwise be changed on request, which the plan from unfrozen tells.
func (l *Locator) FreezeOtherDisks(holds input.Holds, unfrozen func() *plan.Plan) (frozen []spec.Address) {
	for i := range l.rows {
		in := l.rows[i].instance
		for _, s := range l.rows[i].domains {
			others := s.domain.OtherDisks(l.given.State, in)
			if len(others) == 0 || s.host.Address() != in.Host || l.isExempt(in, others) {
				continue
			}
			if frozen = append(frozen, in.Address); !holds.Has(in.Address) {
				l.reportOtherDisks(in, s, others, unfrozen)
			}
		}
	}
	return frozen
}

// isExempt reports whether an operation is changing the instance's disks itself, or the guest is to be given back.
func (l *Locator) isExempt(in *state.Instance, others []state.OtherDisk) bool {
	if l.given.State.Busy(in.Address) != nil {
		return in.Phase != state.Frozen || !slices.ContainsFunc(others, func(o state.OtherDisk) bool {
			return o.Overlaid || o.Used != "" && !in.IsOwnFile(o.Used)
		})
	}
	block := l.given.RemovedBlock(in.Address)
	return block != nil && !block.Destroy && l.given.Index.Instances[in.Address] == nil
}

func (l *Locator) reportOtherDisks(
	in *state.Instance, s hostedDomain, others []state.OtherDisk, unfrozen func() *plan.Plan,
) {
	m := plan.Message{Code: plan.CodeOtherDisks, Address: in.Address,
		Summary: fmt.Sprintf("%s is frozen: its domain on %s %s", in.Address, s.host.Name(), others[0]),
		Detail: []string{
			"An external snapshot does this, or an edit of the domain. The guest is not changed, started, moved or",
			"backed up until it has its recorded disks again. " + advise.Resolve(in.Address) + ".",
		}}
	if want := l.given.Index.Instances[in.Address]; want != nil {
		m.Source = want.Source
	}
	way := wayOut{domain: s.domain, host: s.host.Name(), adopted: in.Found != nil}
	if s.host.Spec != nil && !l.given.IsTenant() {
		way.uri = spec.WithoutLogins(s.host.Spec.URI)
	}
	if l.maySpoilSnapshots(in, s, others) {
		m.Detail = append(m.Detail, "Writes to that file may spoil snapshots, which `resolve` then names.")
	} else {
		m.Detail = slices.Concat(m.Detail, []string{"It can also be mended by hand, as follows."}, way.describe(others))
	}
	if !l.given.Options.Unasked {
		for _, ch := range unfrozen().Changes {
			if ch.Address == in.Address && ch.Action != plan.ActContinue && !plan.IsDrift(ch.Reason.Code) &&
				len(ch.Operations) > 0 {
				action, ask := string(ch.Action), l.given.AskFor(in.Address)
				if ask != nil { // Name the command that the user typed.
					action = string(ask.Action)
				}
				m.Summary += fmt.Sprintf("; %s has to wait", action)
				m.Blocks = ch.Action == plan.ActTerminate || ask != nil
				l.draft.Fail(m)
				return
			}
		}
	}
	l.draft.WarnUnreached(m)
}

// maySpoilSnapshots reports whether a disk with bases has made way for a file that doesn't stand on it.
func (l *Locator) maySpoilSnapshots(in *state.Instance, s hostedDomain, others []state.OtherDisk) bool {
	return slices.ContainsFunc(in.Disks, func(d state.Disk) bool {
		return len(l.given.BasesOf(in.Hosted(d))) > 0 && !slices.Contains(s.domain.Backing, d.Path) &&
			slices.ContainsFunc(others, func(o state.OtherDisk) bool { return o.Recorded == d.Path && o.Used != "" })
	})
}

// wayOut words the commands that give a domain its recorded disks back, without losing what the guest has written.
type wayOut struct {
	domain    *observed.Domain
	host, uri string
	adopted   bool
}

func (w wayOut) describe(others []state.OtherDisk) (lines []string) {
	var merges []string
	for _, o := range others {
		switch {
		case o.Used == "":
			lines = append(lines,
				fmt.Sprintf("Merge the newest data into %s, and give the domain that disk:", o.Recorded), w.virsh("edit"))
		case o.Recorded == "":
			lines = append(lines, fmt.Sprintf("If %s is a further disk, detach it, and add a volume instead:", o.Used),
				w.virsh("detach-disk", o.Used, "--persistent"))
		case w.domain.LiveDisks != nil && !slices.Contains(w.domain.LiveDisks, o.Used):
			lines = append(lines, fmt.Sprintf("The guest runs on %s. Put that back into its definition:", o.Recorded),
				w.virsh("edit"))
		case w.adopted && !slices.Contains(w.domain.Disks, o.Used):
			lines = append(lines, fmt.Sprintf("The guest runs on %s. Put that into its definition, or to change to "+
				"%s, stop and start it with virsh:", o.Used, o.Recorded), w.virsh("edit"))
		default:
			merges = append(merges, w.merge(o)...)
		}
	}
	if len(merges) == 0 {
		return lines
	}
	if !w.domain.Power.Active() { // Block jobs need a QEMU process. The guest itself never runs.
		end := "destroy"
		if w.domain.Power == observed.PowerSaved {
			end = "managedsave"
		}
		merges = slices.Concat([]string{w.virsh("start", "--paused")}, merges, []string{w.virsh(end)})
	}
	return slices.Concat(lines,
		[]string{"If a backup tool is at work, wait for it. Otherwise go back to the recorded files, with all data:"},
		merges,
		[]string{"If `virsh snapshot-list` lists a snapshot, remove it with `virsh snapshot-delete --metadata`."})
}

// merge returns the commands that bring the content of a used file into the recorded one, and switch to that.
func (w wayOut) merge(o state.OtherDisk) []string {
	if slices.Contains(w.domain.Backing, o.Recorded) {
		return []string{
			w.virsh("blockcommit", o.Used, "--base", o.Recorded, "--active", "--pivot", "--wait", "--delete"),
		}
	}
	return []string{
		fmt.Sprintf("  mv %s %s  # on %s", advise.Quote(o.Recorded), advise.Quote(o.Recorded+".old"), w.host),
		w.virsh("blockcopy", o.Used, o.Recorded, "--format", cmp.Or(o.Format, "qcow2"), "--transient-job", "--pivot",
			"--wait"),
	}
}

// virsh returns an indented command about the domain.
func (w wayOut) virsh(command string, args ...string) string {
	words := slices.Concat([]string{command, w.domain.Name}, args)
	if w.uri != "" {
		words = append([]string{"-c", w.uri}, words...)
	}
	for i := range words {
		words[i] = advise.Quote(words[i])
	}
	return "  virsh " + strings.Join(words, " ")
}
