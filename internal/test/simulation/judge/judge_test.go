package judge

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// story writes a small history about the guest "g", with one second between events. It begins with that guest running
// on kvm1, on the recorded file "a", after one write.
type story struct {
	events []Event
	now    Time
	cause  Cause // of the following changes on hosts
	blocks map[string]Data
	guest  Domain
	value  uint32
}

const (
	root      DiskID = "g/root"
	volume    DiskID = "v/volume"
	retention        = time.Hour
)

func newStory() *story {
	s := &story{blocks: map[string]Data{}, cause: Cause{Member: "m"}, guest: Domain{Host: "kvm1", UUID: "g", Address: "g"}}
	s.add(Event{Retention: retention})
	return s.copy("", "a").record("a").start("a").write()
}

func (s *story) add(e Event) *story {
	s.now += time.Second
	e.At = s.now
	if e.Cause == (Cause{}) && len(e.Domains)+len(e.Files) > 0 {
		e.Cause = s.cause
		if e.Sent == 0 {
			e.Sent = s.now
		}
	}
	s.events = append(s.events, e)
	return s
}

func (s *story) wait(d time.Duration) *story { s.now += d; return s }
func (s *story) as(c Cause) *story           { s.cause = c; return s }

// send makes the following calls late ones, which were sent now.
func (s *story) send() *story { return s.as(Cause{Member: "m", Sent: s.now}) }

// disks returns the root disk and, if there is a second path, the volume.
func disks(paths ...string) (all []Disk) {
	for i, path := range paths {
		all = append(all, Disk{ID: []DiskID{root, volume}[i], Place: Place{Path: path}})
	}
	return all
}

// copy gives a file the blocks of another, or none.
func (s *story) copy(from, to string) *story {
	s.blocks[to] = s.blocks[from]
	return s.add(Event{Files: []File{{Place: Place{Path: to}, Blocks: s.blocks[to]}}})
}

func (s *story) cover(base, overlay string) *story {
	return s.add(Event{Files: []File{{Place: Place{Path: overlay}, Backing: base, Blocks: s.blocks[overlay]}}})
}

func (s *story) delete(path string) *story {
	return s.add(Event{Files: []File{{Place: Place{Path: path}, IsGone: true}}})
}

func (s *story) write() *story {
	e := Event{Cause: Cause{Writer: s.guest.Key()}}
	for _, d := range s.guest.Disks {
		data := s.blocks[d.Path]
		s.value++
		data[s.value%8] = s.value
		s.blocks[d.Path], e.Files = data, append(e.Files, File{Place: d.Place, Blocks: data})
	}
	return s.add(e)
}

func (s *story) power(p Power) *story {
	s.guest.Power = p
	return s.add(Event{Domains: []Domain{s.guest}})
}

func (s *story) start(paths ...string) *story {
	s.guest.Disks = disks(paths...)
	return s.power(Running)
}

// crash ends the guest without a call.
func (s *story) crash() *story {
	cause := s.cause
	return s.as(Cause{}).power(Off).as(cause)
}

func (s *story) press() *story { s.guest.IsEnding = true; return s.power(s.guest.Power) }

func (s *story) reboot() *story { s.guest.Boots++; return s.power(Running) }

func (s *story) withTPM(state string) *story {
	s.guest.Firmware = map[string]string{"TPM": state}
	return s.power(Running)
}

func (s *story) move(boots int) *story {
	source := Domain{Host: s.guest.Host, UUID: "g"}
	s.guest.Host, s.guest.Boots = "kvm2", boots
	return s.add(Event{Domains: []Domain{source, s.guest}})
}

func (s *story) other(d Domain) *story { return s.add(Event{Domains: []Domain{d}}) }

func (s *story) hold(h Holding) *story {
	h.Owners = []string{"g", "v"}
	return s.add(Event{Holdings: []Holding{h}})
}

// record makes files the guest's recorded disks. Without any, it leaves the record.
func (s *story) record(paths ...string) *story {
	return s.hold(Holding{Name: "g", Disks: disks(paths...), IsGone: len(paths) == 0})
}

func (s *story) trash(path string, d time.Duration) *story {
	return s.hold(Holding{Name: "trash", Disks: []Disk{{Place: Place{Path: path}}}, Expires: s.now + d})
}

func (s *story) purge(path string) *story {
	return s.hold(Holding{Name: "trash", Disks: []Disk{{Place: Place{Path: path}}}, Expires: Never, IsPurged: true})
}

// trashReplica copies the file "a" to "r", which the trash keeps for a while.
func (s *story) trashReplica(d time.Duration) *story {
	return s.copy("a", "r").hold(Holding{Name: "replica", Disks: []Disk{{Place: Place{Path: "r"}}}, Expires: s.now + d})
}

// recordLayer lays the empty file "top" over "a", and records both for the root disk.
func (s *story) recordLayer() *story {
	return s.cover("a", "top").hold(Holding{Name: "g", Disks: append(disks("a"), disks("top")...)})
}

// hideTrashed puts a host's own file into the trash, and mounts a share over it, which has another file of that name.
func (s *story) hideTrashed(path string) *story {
	own := Place{"kvm2", path}
	s.add(Event{Files: []File{{Place: own}}})
	s.hold(Holding{Name: "older trash", Disks: []Disk{{Place: own}}, Expires: s.now + retention})
	return s.add(Event{Cause: Cause{IsDisaster: true}, Files: []File{{Place: own, IsGone: true}}})
}

// restoreOldRecord brings back a record with a file as the guest's disk, and without trash.
func (s *story) restoreOldRecord(path string) *story {
	return s.add(Event{Cause: Cause{IsDisaster: true}, Holdings: []Holding{
		{Name: "g", Owners: []string{"g"}, Disks: disks(path)}, {Name: "trash", IsGone: true},
	}})
}

// claim records files as a copy that is at most that many events old.
func (s *story) claim(age Time, paths ...string) *story {
	c := Copy{Name: "copy", Class: "copies", Disks: disks(paths...), From: s.now - age*time.Second, Until: s.now}
	return s.add(Event{Copies: []Copy{c}})
}

func (s *story) begin(c Consent) *story {
	c.Name, c.Owners = "work", []string{"g", "v"}
	return s.add(Event{Consents: []Consent{c}})
}

func (s *story) end(o Outcome) *story {
	var last Consent
	for _, e := range s.events {
		for _, last = range e.Consents {
		}
	}
	last.Outcome = o
	return s.add(Event{Consents: []Consent{last}})
}

// replace begins to give the root disk the content of a file, or none, and stops the guest.
func (s *story) replace(source string) *story {
	return s.begin(Consent{Interrupts: true, Replaces: disks(source)}).power(Off)
}

func (s *story) rebuild() *story {
	return s.replace("").copy("", "b").start("b").write().record("b").trash("a", retention).end(Succeeded)
}

func (s *story) terminate(keep time.Duration) *story {
	s.guest.Disks = nil
	return s.begin(Consent{Interrupts: true, GivesUp: []DiskID{root}}).power(Gone).trash("a", keep).record().end(Succeeded)
}

// shareFolder gives kvm1 and kvm2 different files "x", and has that of one host in the trash. Their folder then becomes
// a shared one, with the file of kvm1.
func (s *story) shareFolder(trashed string) *story {
	first, second := Place{"kvm1", "x"}, Place{"kvm2", "x"}
	s.add(Event{Files: []File{{Place: first, Blocks: Data{91}}, {Place: second, Blocks: Data{92}}}})
	s.hold(Holding{Name: "trash", Disks: []Disk{{Place: Place{trashed, "x"}}}, Expires: s.now + retention})
	return s.add(Event{Cause: Cause{IsDisaster: true}, Files: []File{
		{Place: Place{Path: "x"}, Blocks: Data{91}}, {Place: first, IsGone: true}, {Place: second, IsGone: true},
	}})
}

// verdicts has a part of the first finding of each story, or "" if it must have none.
type verdicts map[string]struct {
	story *story
	want  string
}

func (all verdicts) check(t *testing.T, rule Rule) {
	for name, c := range all {
		found := Run(c.story.events).Findings
		isWanted := func(f Finding) bool {
			return f.Event == found[0].Event && f.Rule == rule && strings.Contains(f.Text, c.want)
		}
		if c.want == "" && len(found) > 0 || c.want != "" && !slices.ContainsFunc(found, isWanted) {
			t.Errorf("%s: want %q, found %v", name, c.want, found)
		}
	}
}

func TestOnePlace(t *testing.T) {
	verdicts{
		"on two hosts":     {newStory().other(Domain{Host: "kvm2", UUID: "g", Power: Paused}), "runs beside"},
		"defined twice":    {newStory().other(Domain{Host: "kvm2", UUID: "g", Power: Off, Disks: disks("a")}), ""},
		"two incarnations": {newStory().other(Domain{UUID: "h", Address: "g", Power: Running}), "runs beside"},
		"one disk":         {newStory().other(Domain{UUID: "h", Power: Running, Disks: disks("a")}), "both have"},
	}.check(t, OnePlace)
}

func TestNoSurprise(t *testing.T) {
	stops, moves, starts := Consent{Interrupts: true}, Consent{Moves: true}, Consent{InterruptsFrom: newStory().now}
	verdicts{
		"a stop without work":         {newStory().power(Off), "is stopped"},
		"the power button":            {newStory().press(), "is stopped"},
		"a crash":                     {newStory().crash(), ""},
		"an approved stop":            {newStory().begin(stops).power(Off), ""},
		"a stop after its work":       {newStory().begin(stops).end(Failed).power(Off), "is stopped"},
		"a late stop":                 {newStory().begin(stops).send().end(Failed).wait(time.Hour).power(Off), ""},
		"a reboot for a backup":       {newStory().begin(Consent{}).reboot(), "is restarted"},
		"a live move":                 {newStory().begin(moves).move(0), ""},
		"a live move that reboots":    {newStory().begin(moves).move(1), "is restarted"},
		"a stop after a live move":    {newStory().begin(moves).move(0).power(Off), "is stopped"},
		"a move that nobody approved": {newStory().begin(stops).move(0), "is moved"},
		"a pause":                     {newStory().begin(moves).power(Paused), "is paused"},
		"a pause by on_timeout":       {newStory().begin(Consent{Pauses: true}).power(Paused), ""},
		"a stop after a pause": {
			newStory().begin(Consent{Pauses: true}).power(Paused).power(Running).power(Off), "is stopped",
		},
		"an undone start":                    {newStory().crash().begin(starts).power(Running).power(Off), ""},
		"a start that stops a running guest": {newStory().begin(starts).power(Off), "is stopped"},
		"a lost volume": {
			newStory().copy("", "v").start("a", "v").begin(stops).start("a"), "loses the disk",
		},
	}.check(t, NoSurprise)
}

func TestContinuity(t *testing.T) {
	backedUp := func() *story { return newStory().copy("a", "old").write().copy("a", "backup").write() }
	byHand := func() *story {
		return newStory().crash().copy("a", "b").as(Cause{ByHand: true}).start("a").as(Cause{}).write().crash()
	}
	undone := func() *story {
		return backedUp().replace("backup").copy("backup", "b").start("b").write().power(Off).trash("b", retention).end(Failed)
	}
	wentOn := func() *story { return undone().as(Cause{ByHand: true}).start("b").as(Cause{}).write().crash() }
	verdicts{
		"a blanked disk":                 {newStory().copy("", "a"), "an empty disk instead"},
		"the same, old record":           {newStory().restoreOldRecord("a").copy("", "a"), "an empty disk instead"},
		"a copy":                         {newStory().crash().copy("a", "b").start("b"), ""},
		"a copy that is too early":       {newStory().copy("a", "b").write().crash().start("b"), "no plan says so"},
		"an old record's older disk":     {backedUp().crash().restoreOldRecord("old").start("old"), "no plan says so"},
		"a start by hand after the copy": {byHand().start("b"), "no plan says so"},
		"the same, and a wiped host":     {byHand().as(Cause{IsDisaster: true}).delete("a").as(Cause{}).start("b"), ""},
		"an early copy, and a wiped host": {
			newStory().copy("a", "b").write().crash().as(Cause{IsDisaster: true}).delete("a").as(Cause{}).start("b"),
			"no plan says so",
		},
		"a rebuild":               {newStory().rebuild(), ""},
		"the old disk afterwards": {newStory().rebuild().crash().start("a"), "no plan says so"},
		"a restore":               {backedUp().replace("backup").copy("backup", "b").start("b"), ""},
		"of another backup":       {backedUp().replace("backup").copy("old", "b").start("b"), "no plan says so"},
		"one that does nothing":   {backedUp().replace("backup").start("a").end(Succeeded), "still has"},
		"one that is undone":      {undone().start("a"), ""},
		"its disk afterwards":     {undone().start("b"), "no plan says so"},
		"its disk, by hand":       {undone().as(Cause{ByHand: true}).start("b"), ""},
		"its disk, by hand, after a write to the old one": {
			undone().start("a").write().crash().as(Cause{ByHand: true}).start("b"), "no plan says so",
		},
		"the old disk after that":   {wentOn().start("a"), "no plan says so"},
		"the same, on another host": {wentOn().move(0).start("a"), ""},
		"a TPM that goes on":        {newStory().withTPM("1;").crash().withTPM("1;2;"), ""},
		"a TPM that goes back":      {newStory().withTPM("1;").withTPM("1;2;").crash().withTPM("1;3;"), "TPM"},
		"the same, approved": {
			newStory().withTPM("1;").withTPM("1;2;").crash().begin(Consent{Rewinds: []string{"TPM"}}).end(Succeeded).
				withTPM("1;3;"), "",
		},
		"a lost TPM":  {newStory().withTPM("1;").crash().other(Domain{UUID: "g", Power: Running}), "TPM"},
		"a blank TPM": {newStory().withTPM("1;").crash().begin(Consent{Rewinds: []string{"TPM"}}).withTPM("3;"), "TPM"},
	}.check(t, Continuity)
}

func TestTrueRecord(t *testing.T) {
	const wrong = "which lacks"
	withOld := func() *story { return newStory().copy("a", "old").write() }
	restored := withOld().replace("old").copy("old", "b").start("b").power(Off).record("b").trash("a", retention)
	verdicts{
		"an older copy of a guest is adopted while the trash has its disk": {
			newStory().copy("a", "old").write().terminate(retention).record("old"), wrong,
		},
		"a copy":                     {newStory().crash().begin(Consent{}).copy("a", "b").record("b").end(Succeeded), ""},
		"a copy that is too early":   {withOld().crash().begin(Consent{}).record("old").end(Succeeded), wrong},
		"the same after a failure":   {withOld().crash().begin(Consent{}).record("old").end(Failed), wrong},
		"a missing file":             {newStory().record("none"), wrong},
		"a blanked disk that is off": {newStory().crash().copy("a", "b").copy("", "a"), wrong},
		"a blanked restore":          {restored.end(Succeeded).copy("", "b"), wrong},
		"an external snapshot": {
			newStory().as(Cause{ByHand: true}).cover("a", "top").start("top").write().power(Gone), "",
		},
		"an old record": {withOld().restoreOldRecord("old").crash(), ""},
	}.check(t, TrueRecord)
}

func TestCustody(t *testing.T) {
	const lost = "in no file any more"
	clone := Domain{UUID: "clone", Power: Off, Disks: []Disk{{ID: "clone/root", Place: Place{Path: "c"}}}}
	verdicts{
		"expired trash":         {newStory().terminate(retention).wait(retention).delete("a"), ""},
		"early":                 {newStory().terminate(retention).delete("a"), lost},
		"early, with a copy":    {newStory().copy("a", "b").terminate(retention).delete("a"), "the record keeps"},
		"too short a retention": {newStory().crash().wait(retention).terminate(0).delete("a"), lost},
		"early, by other work":  {newStory().copy("a", "c").rebuild().begin(Consent{}).delete("a"), "the record keeps"},
		"early, on a share":     {newStory().shareFolder("kvm1").delete("x"), "the record keeps"},
		"a purge":               {newStory().terminate(retention).purge("a").delete("a"), ""},
		"a purge, and a replica that expires": {
			newStory().terminate(retention).trashReplica(time.Minute).purge("a").delete("a").wait(time.Minute).delete("r"), "",
		},
		"a purge, and a replica that hasn't expired": {
			newStory().terminate(retention).trashReplica(time.Minute).purge("a").delete("a").delete("r"), lost,
		},
		"an empty layer":             {newStory().recordLayer().delete("top"), ""},
		"an empty layer of a domain": {newStory().recordLayer().start("top").crash().delete("top"), "the record keeps"},
		"a layer with a write": {
			newStory().recordLayer().start("top").write().crash().power(Gone).delete("top"), "the record keeps",
		},
		"the disk below a layer": {newStory().copy("a", "b").recordLayer().crash().delete("a"), "the record keeps"},
		"a purge of a file with the name of a lost one": {
			newStory().hideTrashed("a").write().terminate(retention).purge("a").delete("a"), "",
		},
		"no purge of a file with the name of a lost one": {
			newStory().hideTrashed("a").write().terminate(retention).delete("a"), lost,
		},
		"a purge of an earlier termination": {
			newStory().terminate(retention).purge("a").record("a").terminate(retention).delete("a"), lost,
		},
		"renewed after its time": {
			newStory().terminate(retention).wait(retention).send().trash("a", retention).delete("a"), "",
		},
		"trash that nobody gave up": {newStory().crash().trash("a", retention).record().wait(retention).delete("a"), lost},
		"expired trash that is in use": {
			newStory().terminate(retention).wait(retention).record("a").begin(Consent{}).delete("a"), lost,
		},
		"a replaced disk": {newStory().rebuild().delete("a"), lost},
		"a forgotten disk": {
			newStory().replace("").copy("", "b").start("b").record("b").end(Succeeded), "neither in a disk nor in the trash",
		},
		"an undo that deletes writes": {newStory().replace("").copy("", "b").start("b").write().crash().delete("b"), lost},
		"a guest that is given back": {
			newStory().crash().power(Gone).begin(Consent{GivesBack: true}).record().end(Succeeded), "",
		},
		"a wiped host": {newStory().crash().as(Cause{IsDisaster: true}).delete("a"), ""},
		"other data under a clone": {
			newStory().cover("a", "c").other(clone).copy("", "v").start("a", "v").write().crash().copy("v", "a"), "backing file",
		},
		"under a clone": {
			newStory().terminate(retention).cover("a", "c").other(clone).wait(retention).delete("a"), "backing file",
		},
	}.check(t, Custody)
}

func TestTrueCopies(t *testing.T) {
	const wrong = "but it has"
	withVolume := func() *story { return newStory().copy("", "v").record("a", "v").start("a", "v").write() }
	verdicts{
		"one instant":        {withVolume().copy("a", "b").copy("v", "w").write().claim(2, "b", "w"), ""},
		"two instants":       {withVolume().copy("a", "b").write().copy("v", "w").claim(9, "b", "w"), wrong},
		"swapped disks":      {withVolume().copy("a", "w").copy("v", "b").claim(9, "b", "w"), wrong},
		"older than it says": {newStory().copy("a", "b").write().write().claim(0, "b"), wrong},
		"overwritten later":  {newStory().copy("a", "b").claim(0, "b").write().copy("a", "b"), wrong},
		"deleted":            {newStory().copy("a", "b").claim(0, "b").delete("b"), "missing"},
		"wiped":              {newStory().copy("a", "b").claim(0, "b").as(Cause{IsDisaster: true}).delete("b").crash(), ""},
		"claimed anew after a wipe": {
			newStory().copy("a", "b").claim(0, "b").as(Cause{IsDisaster: true}).delete("b").claim(0, "b"), "missing",
		},
	}.check(t, TrueCopies)
}

// TestFalseAlarms has the core of each history that the judge has once rejected wrongly.
func TestFalseAlarms(t *testing.T) {
	replica := Copy{Name: "replica", Disks: []Disk{{Place: Place{"kvm2", "x"}}}}
	clone := Domain{UUID: "clone", Power: Off, Disks: []Disk{{ID: "clone/root", Place: Place{Path: "c"}}}}
	layer := Holding{Name: "g", Disks: append(disks("a"), Disk{ID: root, Place: Place{Path: "top"}, IsSpare: true})}
	verdicts{
		"a merged layer is deleted before the record drops it": {newStory().cover("a", "top").hold(layer).delete("top"), ""},
		"a layer is merged and deleted after its domain was undefined": {
			newStory().recordLayer().copy("a", "top").start("top").write().crash().power(Gone).copy("top", "a").
				cover("a", "top").delete("top"), "",
		},
		"a layer is merged by a copy over the emptied file, on which a clone stands": {
			newStory().cover("a", "c").other(clone).copy("a", "top").start("top").write().copy("", "a"), "",
		},
		"a destroyed file has a namesake on a share": {newStory().shareFolder("kvm2").delete("x"), ""},
		"a destroyed replica has a namesake on a share": {
			newStory().shareFolder("kvm3").add(Event{Cause: Cause{IsDisaster: true}, Copies: []Copy{replica}}).
				hold(Holding{Name: "trash", Disks: replica.Disks, Expires: Never}).wait(time.Second).delete("x"), "",
		},
		"a takeover forgets what a lost record had in its trash": {
			newStory().rebuild().restoreOldRecord("a").record("b"), "",
		},
		"a wipe leaves the last write only in a replica": {
			newStory().crash().copy("a", "b").claim(0, "b").as(Cause{IsDisaster: true}).delete("a"), "",
		},
		"the trash has named the file of a guest that was given back": {
			newStory().crash().begin(Consent{GivesBack: true}).record().end(Succeeded).trash("a", retention).
				hold(Holding{Name: "trash", IsGone: true}).power(Gone), "",
		},
		"an older copy of a guest is adopted after its time in the trash": {
			newStory().copy("a", "old").write().terminate(retention).wait(2 * retention).delete("a").record("old"), "",
		},
		"an old record brings a terminated guest back on an older disk": {
			newStory().copy("a", "old").write().terminate(retention).restoreOldRecord("old").start("old"), "",
		},
		"a paused guest obeys its power button when it is resumed": {
			newStory().begin(Consent{Interrupts: true}).power(Paused).press().end(Failed).power(Running).power(Off), "",
		},
		"a failed undelete leaves the disk to the trash": {
			newStory().terminate(retention).begin(Consent{GivesUp: []DiskID{root}}).record("a").record().end(Failed).
				wait(retention).delete("a"), "",
		},
	}.check(t, "")
}

func TestStoredHistoryHasTheSameVerdict(t *testing.T) {
	events := newStory().withTPM("1;").copy("a", "c").claim(0, "c").rebuild().delete("a").delete("c").reboot().events
	var file bytes.Buffer
	if err := Write(&file, events); err != nil {
		t.Fatal(err)
	}
	text := file.String()
	stored, err := Read(&file)
	if want := Run(events); err != nil || len(want.Findings) < 3 || !reflect.DeepEqual(Run(stored), want) {
		t.Errorf("got %v, %v; want %v", Run(stored), err, want)
	}
	if _, err := Read(strings.NewReader(text[:len(text)-5])); err == nil {
		t.Error("a history that is cut short passes")
	}
}
