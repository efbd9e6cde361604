package inplace

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// updateImage rebuilds an instance whose image changed.
func (u *Updater) updateImage(inst *fleet.Instance) {
	if inst.Have.IsVolumeBacked() || inst.Want.BootVolume() != "" {
		if !inst.Want.Ignores("attach") {
			guard.RefuseOtherBootDisk(u.draft, inst.Want, inst.Have)
		}
		return
	}
	if was, is := inst.Have.IsBlank(), inst.Want.IsBlank(); (was || is) && inst.Have.Found == nil {
		if was != is && !inst.Want.Ignores("image") {
			guard.RefuseBlankRebuild(u.draft, inst)
		}
		return
	}
	image := u.given.Index.Images[inst.Want.Image]
	if inst.Have.Found != nil || image != nil && u.given.State.Compare(inst.Have, image) == state.SameImage ||
		u.given.LeavesHalted(inst.Want) {
		return
	}
	if u.given.ObjectOf(inst.Address()) != nil { // Nobody reviews the plans for a client, who asks for each rebuild.
		return
	}
	diffs := images.Diff(u.given, inst)
	u.noteImageMismatch(inst)
	if len(diffs) == 0 || inst.Domain == nil { // A missing domain is restored first.
		return
	}
	if u.warnUnknownRoot(inst) || u.warnRebuildReverted(inst) {
		return
	}
	if len(u.sizeChanges(inst)) > 0 && shrinkingDisks(inst.Have.Nominal(), fleet.FlavorSize(u.given, inst)) != "" {
		return // The resize is refused, and the rest of that edit may be unintended too.
	}
	if was := u.baseBlock(inst); was != nil { // The new config drive applies these edits too.
		diffs = append(diffs, edits.FirstBootValues(edits.FirstBoot(u.given, was, inst.Want), was, inst.Want)...)
	}
	j := u.planRebuild(inst, state.Reason{Code: plan.ReasonImageChanged, Message: "its image changed"}, diffs)
	if j != nil && u.hasTrashedRootOf(inst) {
		j.Change.Details = append(j.Change.Details, adviseKeptRoot(inst))
	}
}

// adviseKeptRoot is for whoever takes an edit of an image back, and expects the old disks with it.
func adviseKeptRoot(inst *fleet.Instance) string {
	return "the new disk starts empty; the one that it had with this image is in the trash, for " +
		advise.Command("revert %s", inst.Have.Address)
}

// adviseRebuild returns a sentence whose first operand is the command that rebuilds a guest, or the objection to that.
func (u *Updater) adviseRebuild(inst *fleet.Instance, format string, more ...any) string {
	operands := append([]any{advise.Command("rebuild %s", inst.Address())}, more...)
	return guard.Unless(guard.RebuildObjection(u.given.State, inst), fmt.Sprintf(format, operands...))
}

// hasTrashedRootOf reports whether the trash has a root disk of an instance from the image that its block wants.
func (u *Updater) hasTrashedRootOf(inst *fleet.Instance) bool {
	return slices.ContainsFunc(u.given.ReplacedDisks(inst.Have.UUID), func(t *state.Trash) bool {
		return t.Replaced() &&
			len(images.Diff(u.given, &fleet.Instance{Have: inst.Have.From(t.Was.BuiltFrom()), Want: inst.Want})) == 0
	})
}

// warnUnknownRoot warns and returns true if a root disk was restored from a copy that doesn't name its image.
func (u *Updater) warnUnknownRoot(inst *fleet.Instance) bool {
	if inst.Have.RootOrigin != state.RootUnknown {
		return false
	}
	u.draft.WarnUnreached(plan.Message{Code: plan.CodeReverted, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s keeps its restored root disk, which may be of %s already",
			inst.Address(), inst.Want.Image),
		Detail: []string{"Write `lifecycle { ignore_changes = [image] }` into its block. " +
			u.adviseRebuild(inst, "Or say %s to have it built from %s.", inst.Want.Image.Short())}})
	return true
}

// warnRebuildReverted warns and returns true if the wanted image is one whose rebuild was reverted. Only an explicit
// rebuild uses that image again.
func (u *Updater) warnRebuildReverted(inst *fleet.Instance) bool {
	if inst.Have.TakenBack == nil || len(images.Diff(u.given, inst)) == 0 {
		return false
	}
	then := *inst
	then.Have = inst.Have.From(*inst.Have.TakenBack)
	if len(images.Diff(u.given, &then)) > 0 {
		return false
	}
	kept, undone := inst.Have.Image.Short(), inst.Have.TakenBack.Image.Short()
	advice := fmt.Sprintf("Write image = %s into its block", inst.Have.Image)
	if inst.Have.Image == inst.Want.Image { // The image's block was edited, not the instance's.
		kept, undone = inst.Have.Wording(), then.Have.Wording()
		advice = fmt.Sprintf("Put the source and checksum of %s back as they were", inst.Have.Image)
	} else if u.given.Index.Images[inst.Have.Image] == nil {
		advice = "Write `lifecycle { ignore_changes = [image] }` into its block"
	}
	why := fmt.Sprintf("its rebuild from %s was taken back", undone)
	if inst.Have.RootOrigin == state.RootRestored {
		why = "it was restored while its block asked for " + undone
	}
	u.draft.WarnUnreached(plan.Message{Code: plan.CodeReverted, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s keeps its root disk from %s: %s", inst.Address(), kept, why),
		Detail: []string{advice + ". " +
			u.adviseRebuild(inst, "Or say %s to have it built from %s again.", inst.Want.Image.Short())}})
	return true
}

// imageMismatch lists the instances that keep their root disks although the image's content is newer than theirs, or
// cannot be compared.
type imageMismatch struct {
	newer, unknown []spec.Address
	unknownCode    string
	example        *fleet.Instance // one of newer, which can be rebuilt if any can
}

// noteImageMismatch remembers an instance whose image may differ from the content that it was built from.
func (u *Updater) noteImageMismatch(inst *fleet.Instance) {
	image := u.given.Index.Images[inst.Want.Image]
	if image == nil || inst.Want.Ignores("image") {
		return
	}
	of := u.imageMismatches[image.Address]
	switch u.given.State.Compare(inst.Have, image) {
	case state.NewerImage:
		of.newer = append(of.newer, inst.Address())
		if of.example == nil || guard.RebuildObjection(u.given.State, of.example) != "" {
			of.example = inst
		}
	case state.UnknownImage:
		of.unknown, of.unknownCode = append(of.unknown, inst.Address()), cmp.Or(of.unknownCode, plan.CodeImageUnknown)
	case state.UnknownSparseImage:
		of.unknown, of.unknownCode = append(of.unknown, inst.Address()), plan.CodeImageSparse
	default:
		return
	}
	u.imageMismatches[image.Address] = of
}

// ReportImageMismatches reports, once per image, the instances that Update found to be built from other or unknown
// content.
func (u *Updater) ReportImageMismatches() {
	if len(u.given.Options.Asks) > 0 {
		return
	}
	for i := range u.given.Spec.Images {
		image := &u.given.Spec.Images[i]
		of := u.imageMismatches[image.Address]
		if n := len(of.newer); n > 0 {
			u.draft.Warn(plan.Message{Code: plan.CodeImageNewer, Address: image.Address, Source: image.Source,
				Summary: fmt.Sprintf("%s has other content than %s built from: %s",
					image.Address, phrase.Count(n, "instance was", "instances were"), phrase.Addresses(of.newer)),
				Detail: []string{
					"They keep their disks. " +
						u.adviseRebuild(of.example, "Once this is applied, %s gives that one a new root disk from it."),
				}})
		}
		if n := len(of.unknown); n > 0 {
			u.draft.Fail(plan.Message{Code: of.unknownCode, Address: image.Address, Source: image.Source,
				Summary: fmt.Sprintf("%s: can't tell whether it is the image that %s built from: %s",
					image.Address, phrase.Count(n, "instance was", "instances were"), phrase.Addresses(of.unknown)),
				Detail: []string{unknownContentAdvice(image, of.unknownCode),
					"Nothing happens to these instances until then."}})
		}
	}
}

// unknownContentAdvice explains how to make the content of an image known.
func unknownContentAdvice(image *spec.Image, code string) string {
	if code == plan.CodeImageSparse {
		return fmt.Sprintf("A sparse file has no SHA-256 to compare with, so make %s reachable and write its "+
			"checksum. If it is another image, give it a block of its own.",
			spec.WithoutLogins(image.Location))
	}
	if spec.IsURL(image.Location) {
		return fmt.Sprintf("%s couldn't be fetched to compare it. Write its checksum, or make it reachable.",
			spec.WithoutLogins(image.Location))
	}
	return fmt.Sprintf("%s isn't there to be compared. Apply from a folder that has the file, or make the image's "+
		"source a URL with a checksum. If it is the file that they were built from, its checksum is enough.",
		cmp.Or(image.Written, image.Location))
}
