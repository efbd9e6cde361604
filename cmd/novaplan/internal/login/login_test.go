package login

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

func TestWayOf(t *testing.T) {
	debian := spec.Image{Location: "https://h.example/debian-13-genericcloud-amd64.qcow2"}
	with := func(name, value string) spec.Image {
		return spec.Image{Location: debian.Location, Properties: map[string]string{name: value}}
	}
	const config, ada = "#cloud-config\n", "  - {name: ada, ssh_authorized_keys: [k]}\n"
	for name, tc := range map[string]struct {
		image    spec.Image
		userData string
		hasKey   bool
		want     Way
	}{
		"keypair":        {debian, "", true, Way{SSH: true, User: "debian"}},
		"nothing":        {debian, "", false, Way{User: "debian", Locked: true}},
		"only sudo":      {debian, config + "users: [{name: a, sudo: 'NOPASSWD:ALL'}]", false, Way{Locked: true}},
		"own user":       {debian, config + "users:\n  - default\n" + ada, false, Way{SSH: true, User: "ada"}},
		"renamed user":   {debian, config + "user: {name: ops}", true, Way{SSH: true, User: "ops"}},
		"password":       {debian, config + "password: x", false, Way{User: "debian"}},
		"ssh password":   {debian, config + "password: x\nssh_pwauth: true", false, Way{SSH: true, User: "debian"}},
		"script":         {debian, "#!/bin/sh\necho k >> authorized_keys", false, Way{SSH: true, User: "debian"}},
		"include":        {debian, "#include\nhttps://h.example/x", false, Way{User: "debian"}},
		"hostile name":   {debian, config + "user: '-oProxyCommand=x'", true, Way{SSH: true}},
		"broken YAML":    {debian, config + "users: [", true, Way{SSH: true, User: "debian"}},
		"odd YAML":       {debian, config + "users: [[a], 1]\nssh_pwauth: {}\npassword: x", false, Way{}},
		"os_admin_user":  {with("os_admin_user", "root"), "", true, Way{SSH: true, User: "root"}},
		"os_distro":      {with("os_distro", "rhel"), "", true, Way{SSH: true, User: "cloud-user"}},
		"code name":      {spec.Image{Location: "/noble-server.img"}, "", true, Way{SSH: true, User: "ubuntu"}},
		"part of a word": {spec.Image{Location: "/search-aarch64.qcow2"}, "", true, Way{SSH: true}},
		"imported":       {spec.Image{Location: "/debian.ova", Format: "ova"}, "", false, Way{SSH: true}},
	} {
		if got := wayOf(tc.userData, "image.x", &tc.image, tc.hasKey); got != tc.want {
			t.Errorf("%s: %+v, want %+v", name, got, tc.want)
		}
	}
	if wayOf("", "", nil, false).Locked || wayOf("", "snapshot.x", nil, false).Locked {
		t.Error("a warning about an instance without an image, or from a snapshot")
	}
}

// fleet returns a spec, a plan that creates all of it but instance.old, and the status afterwards.
func fleet(instances ...spec.Instance) (*spec.Spec, Ways, []wire.Instance) {
	s, plan := &spec.Spec{Instances: instances}, &wire.Plan{}
	var status []wire.Instance
	for i := range instances {
		in := &instances[i]
		if in.Image = "image.debian"; in.Address != "instance.old" {
			plan.Changes = append(plan.Changes, wire.Change{Address: string(in.Address), Action: "create"})
		}
		status = append(status, wire.Instance{
			Address: string(in.Address), State: "running",
			Addresses: []string{fmt.Sprintf("10.0.%d.%d", i/250, i%250+1)},
		})
	}
	return s, Find(s, ReadUserData(s), plan), status
}

func TestThousandsTakeFewLines(t *testing.T) {
	instances := []spec.Instance{{Address: "instance.old"}}
	for i := range 2000 {
		address := spec.Address("instance.web").Index(i)
		instances = append(instances, spec.Instance{Address: address, Keypair: "keypair.k"})
	}
	s, ways, status := fleet(append(instances,
		spec.Instance{Address: `instance.db["it's"]`}, spec.Instance{Address: `instance.db["off"]`})...)
	status[1].Addresses = nil
	status[2].Addresses, status[2].GuestAddresses = nil, []wire.GuestAddress{{IP: "fe80::1"}, {IP: "192.0.2.7"}}
	status[2002].State = "stopped"
	var out strings.Builder
	ways.Write(&out, status, "", "")
	if want := `
To log in, once booted:
  novaplan console 'instance.web[0]'        # or ssh debian@ADDRESS, when novaplan status shows one
  ssh debian@192.0.2.7                      # instance.web[1]
  ssh debian@10.0.0.4                       # instance.web[2]
  ssh debian@10.0.0.5                       # instance.web[3]
  novaplan console 'instance.db["it'\''s"]'
  and 1996 more: novaplan status has their addresses.
`; strings.Join(strings.Fields(out.String()), " ") != strings.Join(strings.Fields(want), " ") {
		t.Errorf("got%swant%s", &out, want)
	}
	if got := ways.Warnings(s); len(got) != 1 || got[0].Address != "instance.db" {
		t.Errorf("warnings: %+v", got)
	}
}

func TestWarningsNameEveryBlock(t *testing.T) {
	var instances []spec.Instance
	for i := range 100 {
		instances = append(instances, spec.Instance{Address: spec.Address(fmt.Sprint("instance.i", i))})
	}
	s, ways, _ := fleet(instances...)
	if got := ways.Warnings(s); len(got) != 100 || got[99].Address != "instance.i99" {
		t.Errorf("warnings: %+v", got)
	}
}

func TestUndeletedAdoptedGuestGetsNoHint(t *testing.T) {
	s := &spec.Spec{Instances: []spec.Instance{{Address: "instance.old", Adopt: &spec.Adopt{UUID: "u"}}}}
	plan := &wire.Plan{Changes: []wire.Change{{Address: "instance.old", Action: "create"}}}
	var out strings.Builder
	Find(s, ReadUserData(s), plan).Write(&out, []wire.Instance{{Address: "instance.old", State: "running"}}, "", "")
	if out.Len() > 0 {
		t.Error(out.String())
	}
}
