package state

import (
	"maps"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// specWithImage returns a spec whose guest ignores its image. The properties are names and values in turn.
func specWithImage(content string, properties ...string) *spec.Spec {
	image := spec.Image{
		Address: "image.os", Location: content, Checksum: "sha256:" + strings.Repeat(content, 64),
		Properties: map[string]string{},
	}
	for i := 0; i < len(properties); i += 2 {
		image.Properties[properties[i]] = properties[i+1]
	}
	return &spec.Spec{Images: []spec.Image{image}, Instances: []spec.Instance{{
		Address: "instance.db", Image: image.Address, Lifecycle: spec.Lifecycle{IgnoreChanges: []string{"image"}},
	}}}
}

func builtFromSpec(s *spec.Spec, level uint32) (State, *Instance) {
	in := &Instance{Address: "instance.db", UUID: "u", Phase: Active, Disks: []Disk{{Role: "root", Bytes: 1}}}
	in.TakeImage(&s.Images[0])
	t := transition{State: State{Level: level, Desired: NewDesired(s)}}
	t.setInstance(in)
	t.setShelved(&Shelved{Instance: *in})
	t.Trash = t.Trash.With("u", &Trash{ID: "u", Was: in})
	return t.State, in
}

func TestPropertiesFollowOnlyTheSameContent(t *testing.T) {
	const bus = "hw_disk_bus"
	first, next := specWithImage("a", bus, "sata"), specWithImage("b", bus, "virtio")
	for name, c := range map[string]struct {
		level uint32
		edits []*spec.Spec
		want  string
	}{
		"same content":             {Level, []*spec.Spec{specWithImage("a", bus, "scsi")}, "scsi"},
		"other content":            {Level, []*spec.Spec{next}, "sata"},
		"in two edits":             {Level, []*spec.Spec{specWithImage("b", bus, "sata"), next}, "sata"},
		"then removed":             {Level, []*spec.Spec{next, {}}, "sata"},
		"removed and written anew": {Level, []*spec.Spec{{}, next}, "sata"},
		"back and edited":          {Level, []*spec.Spec{next, first, specWithImage("a")}, ""},
		"an older record":          {levelTeams, []*spec.Spec{next}, "virtio"},
	} {
		st, _ := builtFromSpec(first, c.level)
		for _, s := range c.edits {
			st = st.Propose(s)
		}
		placed, _ := st.Instances.Get("instance.db")
		shelved, _ := st.Shelved.Get("instance.db")
		trash, _ := st.Trash.Get("u")
		for where, in := range map[string]*Instance{"placed": placed, "shelved": &shelved.Instance, "trashed": trash.Was} {
			if got := in.PropertiesWith(st.WantedImage(in.Image))[bus]; got != c.want {
				t.Errorf("%s: the %s guest has the bus %q, want %q", name, where, got, c.want)
			}
		}
	}
}

func TestRestoreOfABackupThatNamesNoImage(t *testing.T) {
	st, in := builtFromSpec(specWithImage("b", "hw_firmware_type", "uefi", "hw_watchdog_action", "reset"), Level)
	st.Backups = st.Backups.With("old", &Backup{
		ID: "old", Instance: in.Address, UUID: in.UUID, Disks: []BackupDisk{{Name: "root", Bytes: 1}},
		Guest: BackupGuest{Properties: map[string]string{"hw_disk_bus": "sata"}},
	})
	got := st.Restored(in, &BackupJob{IDs: []string{"old"}})
	want := map[string]string{"hw_disk_bus": "sata", "hw_watchdog_action": "reset"}
	if have := got.PropertiesWith(st.WantedImage(got.Image)); !maps.Equal(have, want) {
		t.Errorf("it boots with %v, want %v", have, want)
	}
	if got.RootOrigin != RootUnknown || st.RootImageOf(got) != nil {
		t.Errorf("its disk counts as one of %+v", st.RootImageOf(got))
	}
}
