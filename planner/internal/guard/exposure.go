package guard

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// exposures finds the blocks that put data or hosts at a risk which they don't accept.
type exposures struct {
	given *input.Given
	hosts *fleet.Hosts
	out   *draft.Draft
	base  *spec.Spec // the applied spec
}

// ReportExposures blocks a proposal with a new bucket, image, share or folder that has a risk, unless its block accepts
// that. One that the applied spec has keeps working, and needs attention. So the error must block: approving the rest
// of the proposal would make the block an old one.
func ReportExposures(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	if given.Options.Destroy {
		return
	}
	e := exposures{given, hosts, out, given.Base().Spec}
	e.checkBuckets()
	e.checkSources()
	e.checkShares()
	e.checkFolders()
	e.checkSchedules()
}

// checkSchedules refuses a new schedule of snapshots that would leave out a guest's volumes unasked. An applied one
// keeps its meaning, and gets a warning in the plan that attaches the first volume.
func (e exposures) checkSchedules() {
	isUndecided := func(in *spec.Instance) bool {
		return in.Backup != nil && !in.Backup.HasPlace() && !in.Backup.ChoosesDisks()
	}
	var applied map[spec.Address]bool // whether a block had volumes, if it had such a schedule
	for i := range e.given.Spec.Instances {
		in := &e.given.Spec.Instances[i]
		if len(in.Attach) == 0 || !isUndecided(in) {
			continue
		}
		if applied == nil {
			applied = map[spec.Address]bool{}
			moves := refs.IndexMoves(e.given.Spec.Moved)
			for k := range e.base.Instances {
				if was := &e.base.Instances[k]; isUndecided(was) {
					block := moves.Follow(was.Address).Block()
					applied[block] = applied[block] || len(was.Attach) > 0
				}
			}
		}
		if hadVolumes, isOld := applied[in.Address.Block()]; !hadVolumes {
			e.report(!isOld, plan.Message{Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("the scheduled snapshots of %s would lack its volumes", in.Address),
				Detail: []string{"Write all_disks = true in the backup block. " +
					"To take only the root disk, write all_disks = false."}})
			applied[in.Address.Block()] = true
		}
	}
}

// report refuses a risk that is new, and otherwise warns of it, except in the plan of a one-off command.
func (e exposures) report(isNew bool, m plan.Message) {
	m.Code = plan.CodeExposed
	switch {
	case !e.given.Owns(m.Address):
	case isNew && e.given.Desired.Base != nil && !e.succeedsLostRecord():
		m.Blocks = true
		e.out.Fail(m)
	case len(e.given.Options.Asks) == 0:
		e.out.WarnUnreached(m)
	}
}

// succeedsLostRecord reports whether the proposal stands for an applied spec that was lost: it restores a site, or is
// its stack's first after a takeover.
func (e exposures) succeedsLostRecord() bool {
	if e.given.Options.RestoreAll != nil {
		return true
	}
	isOwn := func(in spec.Instance) bool { return in.Address.Tenant() == e.given.Options.Tenant }
	if slices.ContainsFunc(e.base.Instances, isOwn) {
		return false
	}
	return slices.ContainsFunc(e.given.Spec.Instances, func(in spec.Instance) bool {
		_, isRecorded := e.given.State.Instances.Get(string(in.Address))
		return isRecorded && isOwn(in)
	})
}

// readableIn returns the instances and volumes whose backups go to a bucket unencrypted and unasked.
func readableIn(s *spec.Spec, b *spec.Bucket) (subjects []spec.Address) {
	if b == nil || !b.NeedsKey() {
		return nil
	}
	for in := range s.BackupSubjects {
		if in.Backup.Key == "" && (in.Backup.Bucket == b.Address || in.Backup.CopyTo == b.Address) {
			subjects = append(subjects, in.Address)
		}
	}
	return subjects
}

// checkBuckets takes a bucket for an old one if it got unencrypted backups before, and no guest loses its key.
func (e exposures) checkBuckets() {
	for i := range e.given.Spec.Buckets {
		b := &e.given.Spec.Buckets[i]
		subjects := readableIn(e.given.Spec, b)
		if len(subjects) == 0 {
			continue
		}
		wasReadable := slices.ContainsFunc(e.base.Buckets, func(was spec.Bucket) bool {
			return was.URL() == b.URL() && len(readableIn(e.base, &was)) > 0
		})
		isNew := !wasReadable || slices.ContainsFunc(subjects, func(a spec.Address) bool {
			was := e.given.Base().Index.BackupSubject(a)
			return was != nil && was.Backup != nil && was.Backup.Key != ""
		})
		m := plan.Message{Address: b.Address, Source: b.Source,
			Summary: fmt.Sprintf("%s gets the disks of guests unencrypted", b.Address),
			Detail: []string{"Declare a backup_key, and name it in the bucket's encrypt_with. " +
				"To accept that its provider can read them, write encrypt_with = false there."}}
		if !e.given.Owns(b.Address) { // Another stack shares it.
			subjects = slices.DeleteFunc(subjects, func(a spec.Address) bool { return !e.given.Owns(a) })
			if len(subjects) == 0 {
				continue
			}
			m.Address, m.Source = subjects[0], e.given.Index.BackupSubject(subjects[0]).Source
			m.Detail = []string{"Declare a backup_key, and name it in the backup block's encrypt_with. " +
				"Or have the bucket's owner write encrypt_with there."}
		}
		m.Detail = append(m.Detail, "It concerns "+phrase.Addresses(subjects)+".")
		e.report(isNew, m)
	}
}

// checkSources checks the images, and the sources of the volumes that are yet to be filled.
func (e exposures) checkSources() {
	// A stack's images share the download of a URL. Each volume has its own.
	download := func(file spec.Image) [2]string {
		if file.Address.Kind() == "volume" {
			return [2]string{string(file.Address), file.Location}
		}
		return [2]string{file.Address.Tenant(), file.Location}
	}
	var applied map[[2]string]bool
	for _, file := range e.given.Spec.Files() {
		if !file.LacksVerification() {
			continue
		}
		_, isOfClient := e.given.State.Objects.Get(string(file.Address)) // It has no block that could be edited.
		if v, exists := e.given.State.Volumes.Get(string(file.Address)); exists && !v.Making || isOfClient {
			continue
		}
		if applied == nil {
			applied = map[[2]string]bool{}
			for _, was := range e.base.Files() {
				if was.LacksVerification() {
					applied[download(was)] = true
				}
			}
		}
		m := plan.Message{Address: file.Address, Source: file.Source,
			Summary: fmt.Sprintf("%s comes over http without a checksum, so others on the network can replace it",
				file.Address),
			Detail: []string{"Use https, or write its checksum: a list that comes over http too proves nothing. " +
				"To accept the risk, write checksum = false."}}
		if content := file.Content(); content != "" {
			m.Detail = append(m.Detail, fmt.Sprintf("The content that was found there has checksum = %q.", content))
		}
		e.report(!applied[download(file)], m)
	}
}
