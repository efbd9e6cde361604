package images

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// Only a plan tells which volumes are new, so their sources are examined after it. That of any other volume is never
// opened.

// filledVolumes returns the volumes that a plan fills from their own sources.
func filledVolumes(s *spec.Spec, p *wire.Plan) (all []*spec.Volume) {
	isNew := map[spec.Address]bool{}
	for i := range p.Changes {
		if ch := &p.Changes[i]; IsNewVolume(plan.ChangeAction(ch.Action), ch.Reason.Code) {
			isNew[spec.Address(ch.Address)] = true
		}
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.HasFile() && isNew[v.Address] {
			all = append(all, v)
		}
	}
	return all
}

// IsNewVolume reports whether a line of a plan creates a volume as its block says, and not from the trash or a backup.
func IsNewVolume(action plan.ChangeAction, reason string) bool {
	return action == plan.ActCreateVolume && (reason == plan.ReasonNew || reason == plan.ReasonSuccessor)
}

// Files returns the images of a spec, followed by the sources of the volumes that a plan fills.
func Files(s *spec.Spec, plan *wire.Plan) []spec.Image {
	all := slices.Clip(s.Images)
	for _, v := range filledVolumes(s, plan) {
		all = append(all, v.File())
	}
	return all
}

// Source is the local file of a volume that a plan fills.
type Source struct {
	File spec.Image
	Err  error // why it can't fill the volume; it wraps fs.ErrNotExist if this machine lacks the file
	room int64 // the bytes that its conversion takes at least
}

// ExamineSource reads the headers of a volume's local source. Simulated hosts take a file of any content.
func ExamineSource(v *spec.Volume, mode state.Mode) Source {
	room, err := disk.CheckSource(v)
	if mode == state.Sim {
		if room = 0; errors.Is(err, disk.ErrFormat) {
			err = nil
		}
	}
	return Source{File: v.File(), Err: err, room: room}
}

// IsMissing reports whether this machine lacks the file.
func (s Source) IsMissing() bool { return errors.Is(s.Err, fs.ErrNotExist) }

// Refusal returns the error that blocks a plan because of Err.
func (s Source) Refusal() plan.Message {
	reason := strings.TrimPrefix(render.WithoutPath(s.Err).Error(), disk.ErrImage.Error()+": ")
	m := plan.Message{
		Code: plan.CodeVolume, Address: s.File.Address, Source: s.File.Source, Blocks: true,
		Summary: fmt.Sprintf("%s can't be filled from %s: %s", s.File.Address, s.File.Location, reason),
	}
	if s.IsMissing() {
		m.Summary = fmt.Sprintf("%s doesn't exist yet, and its source %s is missing", s.File.Address, s.File.Location)
		m.Detail = []string{"Put the file there, or apply from a folder that has it."}
	} else if errors.Is(s.Err, disk.ErrFormat) && s.File.Format == "qcow2" {
		m.Detail = []string{`A file of an unknown name counts as qcow2. For a raw disk, write format = "raw".`}
	}
	return m
}

// Sources are the local files of the volumes that a plan fills.
type Sources []Source

// ExamineSources is ExamineSource for all volumes that a plan fills.
func ExamineSources(s *spec.Spec, plan *wire.Plan, mode state.Mode) (all Sources) {
	for _, v := range filledVolumes(s, plan) {
		if IsLocal(new(v.File())) {
			all = append(all, ExamineSource(v, mode))
		}
	}
	return all
}

// CheckConverter notes the sources that this machine can't convert. It is for a controller that runs here.
func (all Sources) CheckConverter(store *disk.Store) {
	for i := range all {
		s := &all[i]
		if s.Err == nil && s.File.Format != "qcow2" {
			_, s.Err = disk.FindConverter()
		}
		if s.Err == nil && store != nil {
			s.Err = store.CheckRoomToConvert(s.room)
		}
	}
}

// IdentifySources verifies the checksums of sources, and writes their digests into s. It reports whether that changed
// s. It reads nothing if one of them is unusable anyway.
func (id *Identifier) IdentifySources(ctx context.Context, s *spec.Spec, all Sources) (changed bool) {
	if id.Store == nil || slices.ContainsFunc(all, func(s Source) bool { return s.Err != nil && !s.IsMissing() }) {
		return false
	}
	digests := map[spec.Address]string{}
	for i := range all {
		if source := &all[i]; source.Err == nil {
			digests[source.File.Address], source.Err = id.digestOf(ctx, source.File, id.maySkipHoles(ctx, source.File))
		}
	}
	s.EditVolumeFiles(func(file *spec.Image) bool {
		digest := digests[file.Address]
		if digest == "" || digest == file.Content() {
			return false
		}
		file.Digest, changed = digest, true
		return true
	})
	return changed
}

// CheckServers forgives the sources that only the servers have, and notes those for which they lack room. Conversions
// take turns if they must, so each has to fit beside all uploads. The leader first gives a sparse upload its holes
// back, in another file.
func (all Sources) CheckServers(servers Uploads) {
	var sent int64
	counted, unpacked, free := map[string]bool{}, map[spec.Address]int64{}, int64(0)
	for i := range servers.files {
		f := &servers.files[i]
		if f.isDue() && !f.Stored && !counted[f.image.Content()] {
			sent, counted[f.image.Content()] = sent+f.size, true
		}
		if f.isDue() && spec.IsSparseDigest(f.image.Content()) {
			unpacked[f.image.Address] = f.size
		}
		free = max(free, f.FreeBytes)
	}
	for i := range all {
		s := &all[i]
		switch room := s.room + unpacked[s.File.Address]; {
		case s.IsMissing() && servers.isOnlyOnServers(s.File.Address):
			s.Err = nil
		case s.Err == nil && free > 0 && sent+room > free:
			s.Err = fmt.Errorf("the uploads take %s in each server's data_dir for a while, and its conversion at "+
				"least %s more, but the server has %s to spare: make room there, or import fewer machines at once",
				phrase.Bytes(sent), phrase.Bytes(room), phrase.Bytes(free))
		}
	}
}

// Refuse blocks a plan because of the unusable sources. A rehearsal on simulated hosts only warns of missing ones,
// because their real volumes may have been filled long ago.
func (all Sources) Refuse(plan *wire.Plan, isRehearsal bool) {
	for _, s := range all {
		if s.Err == nil {
			continue
		}
		m := s.Refusal()
		shown := wire.Message{
			Code: m.Code, Address: string(m.Address), Summary: m.Summary, Detail: m.Detail,
			Source: wire.Source{File: m.Source.File, Line: m.Source.Line},
		}
		if isRehearsal && s.IsMissing() {
			shown.Detail = []string{"The simulation does without it."}
			plan.Warnings = append(plan.Warnings, shown)
		} else {
			shown.Blocks = true
			plan.Errors = append(plan.Errors, shown)
		}
	}
}
