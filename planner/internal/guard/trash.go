package guard

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// RefuseDoubted refuses to restore a trash entry that may have been restored already, after the record was archived.
func RefuseDoubted(out *draft.Draft, trash *state.Trash, at spec.Source) bool {
	if trash.Doubted {
		out.Fail(plan.Message{Code: plan.CodeNotInTrash, Address: trash.Instance, Source: at, Blocks: true,
			Summary: fmt.Sprintf("%s can't be undeleted yet: the record is from an archive, "+
				"and it may have come back since", trash.Instance),
			Detail: []string{"`novaplan takeover` finds out."}})
	}
	return trash.Doubted
}

// ReturnReason is the reason of an undelete that no command has asked for.
func ReturnReason(at spec.Source) state.Reason {
	return state.Reason{Code: plan.ReasonReturned, Message: "its block is back" + draft.At(at)}
}

// WarnReturned says that an instance or volume comes back from the trash, and how to get an empty one.
func WarnReturned(out *draft.Draft, a spec.Address, at spec.Source, more ...string) {
	out.Warn(plan.Message{Code: plan.CodeReturned, Address: a, Source: at,
		Summary: fmt.Sprintf("%s comes back from the trash, with the data that it had", a),
		Detail:  append(more, adviseFresh(a))})
}

// ReportNoReturn says that an instance or volume can't come back now, and so isn't made at all.
func ReportNoReturn(out *draft.Draft, trash *state.Trash, at spec.Source) {
	out.Fail(DescribeNoReturn(trash, at))
}

// DescribeNoReturn returns the error of ReportNoReturn, with further advice.
func DescribeNoReturn(trash *state.Trash, at spec.Source, advice ...string) plan.Message {
	kept := "Its data is kept until " + phrase.Time(trash.Expires) + "."
	return plan.Message{Code: plan.CodeReturned, Address: trash.Instance, Source: at,
		Summary: fmt.Sprintf("%s can't come back from the trash now, and no empty one is made", trash.Instance),
		Detail:  slices.Concat([]string{kept}, advice, []string{adviseFresh(trash.Instance)})}
}

func adviseFresh(a spec.Address) string {
	return advise.Command("apply -fresh %s", a) + " makes an empty one instead; -fresh all does so for every one."
}

// CheckFresh refuses addresses in Options.Fresh that name nothing, since a guest would come back after a typo.
func CheckFresh(given *input.Given, out *draft.Draft) {
	for _, a := range given.Options.Fresh {
		if a != plan.FreshAll &&
			!slices.ContainsFunc(given.Spec.Instances, func(in spec.Instance) bool { return a.Covers(in.Address) }) &&
			!slices.ContainsFunc(given.Spec.Volumes, func(v spec.Volume) bool { return a.Covers(v.Address) }) {
			out.Fail(plan.Message{Code: plan.CodeNoInstance, Address: a, Blocks: true,
				Summary: fmt.Sprintf("-fresh %s names no instance or volume of the spec", a),
				Detail:  []string{"`novaplan trash list` lists what could come back."}})
		}
	}
}

// WarnAboutClones warns about each domain with a backing file in a trash entry that is to be undeleted.
func WarnAboutClones(given *input.Given, hosts *fleet.Hosts, out *draft.Draft, trash *state.Trash, at spec.Source) {
	for _, h := range hosts.All {
		if h.Observed == nil || !trash.Pool.Shared && h.Address() != trash.Host {
			continue
		}
		for i := range h.Observed.Domains {
			d := &h.Observed.Domains[i]
			base := slices.IndexFunc(trash.Disks, func(disk state.Disk) bool {
				return !disk.CDROM && !disk.Borrowed && slices.Contains(d.Backing, disk.Path)
			})
			if base < 0 || d.UUID == trash.UUID {
				continue
			}
			clone := "the domain " + d.Name
			if given.IsTenant() {
				clone = "another domain"
			}
			out.Warn(plan.Message{Code: plan.CodeClone, Address: trash.Instance, Source: at,
				Summary: fmt.Sprintf("writes to %s will corrupt %s on %s", trash.Instance, clone, h.Name()),
				Detail: []string{
					fmt.Sprintf("That has %s as a backing file.", trash.Disks[base].Path),
					"Give it a disk of its own first: `virsh blockpull` while it runs, or else `qemu-img convert`.",
				}})
		}
	}
}

// ReportNotInTrash reports why an instance or volume cannot be undeleted.
func ReportNotInTrash(given *input.Given, out *draft.Draft, a spec.Address) {
	m := plan.Message{
		Code: plan.CodeNotInTrash, Address: a, Blocks: true,
		Summary: fmt.Sprintf("%s can't be undeleted: the trash has no disks of it", a),
		Detail: []string{
			"`novaplan trash list` lists what there is, and until when; the history says when disks were deleted.",
			"`novaplan backup list` shows whether there is a backup to restore.",
			fmt.Sprintf("%s makes %s anew, without what was on it.", advise.Command("apply -target %s", a), a),
		},
	}
	if in, exists := given.State.Instances.Get(string(a)); exists {
		m.Summary, m.Detail = fmt.Sprintf("%s can't be undeleted: it is there", a), nil
		if len(given.ReplacedDisks(in.UUID)) > 0 {
			m.Detail = []string{
				Advise(Recorded(given, in), plan.Ask{Action: plan.AskRevert},
					advise.Command("revert %s", a)+" brings back the disks that a rebuild or a restore replaced."),
			}
		}
		if last := given.LastLife(a); last != nil && last.UUID != in.UUID {
			m.Detail = append(m.Detail,
				"The trash has the disks of an earlier guest of this address until "+phrase.Time(last.Expires)+".",
				"To get them, rename the present guest with a moved block, and apply. Don't remove it.",
				"Then delete the moved block, write this block again, and run "+advise.Command("undelete %s", a)+".")
		}
	} else if last := given.LastLife(a); last != nil { // It is in the trash, but cannot be restored.
		m.Summary = fmt.Sprintf("%s can't be undeleted: it was shelved when it was terminated, "+
			"and its images are in another pool than its disks were", a)
		m.Detail = []string{
			fmt.Sprintf("They are kept until %s. To build a new instance from one, "+
				"copy it and write an image block for the copy:", phrase.Time(last.Expires)),
		}
		for _, d := range last.Disks {
			m.Detail = append(m.Detail, "  "+given.HostName(last.Host)+" "+d.Path)
		}
	}
	out.Fail(m)
}

// RelistAdvice returns the lines that explain how an element that is in the trash under its name gets back into a list
// with count.
func RelistAdvice(a spec.Address) []string {
	if _, numbered := refs.Number(a); numbered {
		return nil
	}
	return []string{
		fmt.Sprintf("With count, put its name at the end of the list and undelete it by its new address, %s[N].",
			a.Block()),
	}
}
