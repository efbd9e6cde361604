package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// exerciseSplitRestart shuts a guest down ahead of its restart, which holds up another of its block, and freezes a stray.
func exerciseSplitRestart(t *testing.T) *machine {
	m := machineWithSpec(t, fleet(1, 2))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelDefaults}})
	s := fleet(1, 2)
	s.Instances[0].Devices = []spec.Device{
		{Name: "stick", USB: "10c4:ea60", Port: "1-2"}, {Name: "raw", Disk: "/dev/disk/by-id/x", SectorSize: 4096},
		{Name: "media", Folder: "/srv/media", ReadOnly: true},
	}
	m.take(s, createOp("1", web0, h0), createOp("2", web1, h0))
	m.run("1")
	m.run("2")
	stop, restart, other := actionOp("a", Stop, web0), actionOp("b", Reboot, web0), actionOp("c", Stop, web1)
	between := actionOp("between", Redefine, web0)
	stop.Kind, restart.Kind, restart.WasOn, between.WhileOff = ForRestart, Soft, true, true
	between.After, restart.After = []string{"a"}, []string{"a", "between"}
	stop.Block, restart.Block, other.Block = "instance.web", "instance.web", "instance.web"
	m.take(nil, stop, between, restart, other)
	m.run("a")
	m.mustRefuse(LimitReached, start("c"))
	m.run("between")
	m.run("b")
	m.run("c")
	m.must(Command{Freeze: &Freeze{Instance: web0, Why: StrayReason, Stray: true}})
	m.must(Command{Freeze: &Freeze{Instance: web0, Why: "something else"}})
	m.must(Command{NoteCheckedBoot: &NoteCheckedBoot{Host: h0, Boot: "first"}})
	return m
}

func TestStrayStaysOneUntilItIsThawed(t *testing.T) {
	m := exerciseSplitRestart(t)
	if in, _ := m.st.Instances.Get(string(web0)); !in.Stray || in.Stopped {
		t.Errorf("the guest is a stray: %t, and stopped: %t", in.Stray, in.Stopped)
	}
	m.must(Command{Freeze: &Freeze{Instance: web0, Thaw: true}})
	if in, _ := m.st.Instances.Get(string(web0)); in.Stray {
		t.Error("the guest is still a stray")
	}
}
