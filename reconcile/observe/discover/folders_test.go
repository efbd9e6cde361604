package discover

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// looks is a host's folder at the first and the second look, each as "name@ctime ...".
type looks struct {
	hypervisor.StorageSurveyor
	dir  string
	left []string
}

func (l *looks) SurveyFolder(_ context.Context, dir string) (files []hypervisor.FoundFile, _ error) {
	if dir != l.dir {
		return nil, hypervisor.ErrNotFound
	}
	for word := range strings.FieldsSeq(l.left[0]) {
		name, at, _ := strings.Cut(word, "@")
		changed, _ := time.ParseDuration(at + "s")
		files = append(files, hypervisor.FoundFile{
			Volume: hypervisor.Volume{Name: name, Path: dir + "/" + name}, Changed: time.Unix(0, 0).Add(changed),
		})
	}
	if len(l.left) > 1 {
		l.left = l.left[1:]
	}
	return files, nil
}

func addGuest(h *Host, name string, power hypervisor.Power, disks ...hypervisor.FoundDisk) *Guest {
	g := &Guest{
		Host: h, Domain: hypervisor.Domain{UUID: name, Name: name, Power: power, Persistent: true},
		Found: hypervisor.Found{Disks: disks},
	}
	h.Guests = append(h.Guests, g)
	return g
}

func TestSharing(t *testing.T) {
	const images = "/var/lib/libvirt/images"
	for name, c := range map[string]struct {
		dir     string
		views   []string // the looks of each host, divided by "|"
		running []int    // the hosts that run a guest on the file d
		want    string
	}{
		"idle files":            {"/s", []string{"a@1 d@2", "a@1 d@2"}, nil, "[0 0]"},
		"a copy":                {"/s", []string{"a@1", "a@2"}, nil, "[0 1]"},
		"empty":                 {"/s", []string{"", ""}, nil, "[0 1]"},
		"a busy disk":           {"/s", []string{"d@5|d@7", "d@6|d@8"}, []int{0}, "[0 0]"},
		"a late view of it":     {"/s", []string{"a@1 d@5|a@1 d@7", "a@1 d@3"}, []int{0}, "[0 0]"},
		"a copy of a busy disk": {"/s", []string{"d@5|d@7", "d@3"}, []int{0}, "[0 1]"},
		"two busy namesakes":    {"/s", []string{"d@5|d@7", "d@6|d@8"}, []int{0, 1}, "[0 1]"},
		"cloned hosts":          {images, []string{"a@1", "a@1"}, nil, "[0 1]"},
		"clones with guests":    {images, []string{"a@1 d@2", "a@1"}, []int{0}, "[0 1]"},
		"clones with namesakes": {"/s", []string{"a@1 b@2", "a@1 b@3"}, nil, "[0 1]"},
		"two of three":          {"/s", []string{"a@1", "b@1", "a@1"}, nil, "[0 1 0]"},
	} {
		fleet := &Fleet{}
		var surveyors []hypervisor.StorageSurveyor
		for _, view := range c.views {
			fleet.Hosts = append(fleet.Hosts, &Host{Pools: []hypervisor.FoundPool{{Name: "p", Path: c.dir}}})
			surveyors = append(surveyors, &looks{dir: c.dir, left: strings.Split(view, "|")})
		}
		for _, i := range c.running {
			addGuest(fleet.Hosts[i], "g", hypervisor.PowerRunning, hypervisor.FoundDisk{Path: c.dir + "/d"})
		}
		fleet.surveyFolders(t.Context(), surveyors, nil)
		var storage []int
		folder := fleet.FolderOf(c.dir + "/d")
		for _, v := range folder.Views {
			storage = append(storage, v.Storage)
		}
		if fmt.Sprint(storage) != c.want || folder.IsShared() != (c.want == "[0 0]") {
			t.Errorf("%s: the hosts see the storages %v, want %s", name, storage, c.want)
		}
	}
}

func TestRefusals(t *testing.T) {
	a, b := &Host{Target: hypervisor.Target{Name: "a"}}, &Host{Target: hypervisor.Target{Name: "b"}}
	add := func(h *Host, name, file string) *Guest {
		return addGuest(h, name, hypervisor.PowerOff, hypervisor.FoundDisk{Path: file})
	}
	want := map[*Guest]string{
		add(a, "twin", "/l/t"): "defined on a and b", add(b, "twin", "/l/t"): "defined on a and b",
		add(a, "one", "/l/1"): "two on a has its disk", add(a, "two", "/l/1"): "one on a has its disk",
		add(a, "here", "/s/1"): "there on b has its disk", add(b, "there", "/s/1"): "here on a has its disk",
		add(a, "template", "/l/base"): "backing file of clone",
	}
	add(b, "namesake", "/l/1")
	add(a, "clone", "/l/c").Found.Disks[0].Backing = []string{"/l/base"}
	add(a, "reader", "/l/iso").Found.Disks[0].CDROM = true
	add(a, "reader2", "/l/iso").Found.Disks[0].CDROM = true
	add(a, "warned", "/l/w").Found.Managers = []hypervisor.Manager{{Name: "Terraform"}}
	transient, managed, lost := add(a, "transient", "/l/2"), add(a, "managed", "/l/3"), add(a, "lost", "/l/4")
	transient.Domain.Persistent, want[transient] = false, "transient"
	managed.Found.Managers, want[managed] = []hypervisor.Manager{{Name: "oVirt", Forbids: true}}, "oVirt manages it"
	lost.Found.Disks[0].Missing, want[lost] = true, "is missing"
	fleet := &Fleet{Hosts: []*Host{a, b}}
	fleet.listFolders(nil)
	got := fleet.Refusals([]string{"/s"})
	for _, g := range append(a.Guests, b.Guests...) {
		if !strings.Contains(got[g], want[g]) || (got[g] == "") != (want[g] == "") {
			t.Errorf("%s: got %q, want %q", g.Domain.Name, got[g], want[g])
		}
	}
}
