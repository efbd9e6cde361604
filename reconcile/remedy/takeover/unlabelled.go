package takeover

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// instanceFile matches the names of our disks, snapshots and shelved images. It leaves out cached images and config
// drives, which can be recreated.
var instanceFile = lazy.Regexp(`^np-[0-9a-f]{8}-[0-9a-f-]{27}-.+\.(qcow2|img)$`)

// maxNamedFiles is the largest number of files that a note lists for one pool.
const maxNamedFiles = 5

// noteUnlabelled adds a note about the files that are neither recorded nor labelled.
func (t *takeover) noteUnlabelled(found state.RecordFound) {
	for _, key := range slices.Sorted(maps.Keys(t.pools)) {
		p := t.pools[key]
		used := t.usedFiles(key, found)
		var names []string
		for _, name := range slices.Sorted(maps.Keys(p.files)) {
			if instanceFile().MatchString(name) && !strings.Contains(name, "-config-") &&
				!used[name] && !p.explained[name] {
				names = append(names, name)
			}
		}
		if len(names) == 0 {
			continue
		}
		caveat := ""
		if len(t.replicated) > 0 && !p.pool.Shared {
			caveat = "; a file of a replica is older than its guest's disk, and may be half merged"
		}
		t.notes = append(t.notes,
			fmt.Sprintf("in %s nothing has %s: disks of terminated instances, or snapshots, volumes and "+
				"shelved instances from before novaplan wrote labels beside them; "+
				"to use one again copy it away and name "+
				"it in an image block; delete those that are neither needed "+
				"nor backing files (qemu-img info)%s", t.describePool(p), phrase.List(names, maxNamedFiles), caveat))
	}
}

// usedFiles returns the names of the files in a pool that the record has, or will have.
func (t *takeover) usedFiles(key string, found state.RecordFound) map[string]bool {
	used := map[string]bool{}
	note := func(at string, disks ...state.Disk) {
		for _, d := range disks {
			if at == key {
				used[disk.HolderOf(path.Base(d.Path))] = true
			}
		}
	}
	instance := func(in *state.Instance) {
		note(state.PoolKey(in.Host, in.Pool), in.OwnDisks()...)
		if in.Kept != nil {
			note(state.PoolKey(in.Host, in.Pool), in.Kept.Disks...)
		}
		if source := in.KeptSource(); source != nil {
			note(state.PoolKey(source.Host, in.Pool), source.Disks...)
		}
		for _, d := range in.AttachedVolumes() {
			note(state.PoolKey(in.Host, d.Volume.Pool), d)
		}
	}
	snapshot := func(s *state.DiskSnapshot) {
		for _, p := range s.AllParts() {
			note(state.PoolKey(s.Host, p.Pool), p.Disk)
		}
	}
	shelved := func(s *state.Shelved) {
		for _, set := range s.Sets() {
			note(state.PoolKey(set.Host, s.Pool), set.Disks()...)
		}
	}
	for _, in := range t.st.Instances.All() {
		instance(in)
	}
	for _, f := range t.found {
		instance(f.inst)
	}
	for _, s := range t.st.Shelved.All() {
		shelved(s)
	}
	for i := range found.Shelved {
		shelved(&found.Shelved[i])
	}
	for _, s := range t.st.Snapshots.All() {
		snapshot(s)
	}
	for _, s := range found.Snapshots {
		snapshot(&s)
	}
	for _, trash := range t.st.Trash.All() {
		note(state.PoolKey(trash.Host, trash.Pool), trash.Disks...)
	}
	for _, r := range t.st.Replicas.All() {
		for _, f := range r.Files() {
			note(state.PoolKey(f.Host, f.Pool), state.Disk{Path: f.Path})
		}
	}
	for _, v := range t.st.Volumes.All() {
		note(state.PoolKey(v.Host, v.Pool), state.Disk{Path: v.Path})
	}
	for _, v := range found.Volumes {
		note(state.PoolKey(v.Host, v.Pool), state.Disk{Path: v.Path})
	}
	return used
}

// commitNotes writes the notes about skipped files to the history, from which they are also shown to the user.
func (t *takeover) commitNotes(ctx context.Context, by string) error {
	var commands []state.Command
	for _, message := range t.notes {
		commands = append(commands, state.Command{Note: &state.Note{Kind: state.NoteLeft, By: by, Message: message}})
	}
	return commit.All(ctx, t.Record, commands)
}
