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
		got := wayOf(tc.userData, "image.x", &tc.image, tc.hasKey)
		if got := (Way{SSH: got.SSH, User: got.User, Locked: got.Locked}); got != tc.want {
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
		in.Image = "image.debian"
		if in.Address != "instance.old" {
			plan.Changes = append(plan.Changes, wire.Change{Address: string(in.Address), Action: "create"})
		}
		in.NICs = []spec.NIC{{Network: "network.lan"}}
		status = append(status, wire.Instance{
			Address: string(in.Address), Name: in.Address.DefaultName(), State: "running",
			NICs: []wire.NIC{{IP: fmt.Sprintf("10.0.%d.%d", i/250, i%250+1)}},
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
	s, ways, status := fleet(append(instances, spec.Instance{Address: "instance.db"},
		spec.Instance{Address: `instance.app["it's"]`, Keypair: "keypair.k"},
		spec.Instance{Address: `instance.app["off"]`, Keypair: "keypair.k"})...)
	status[2].Name, status[2002].Name, status[2003].State = "web-0", "other", "stopped"
	var out strings.Builder
	ways.Write(&out, status, "", "")
	if want := `
To log in:
  novaplan ssh 'instance.web[0]'
  novaplan ssh 'instance.web[1]'
  novaplan ssh web-2
  novaplan ssh web-3
  novaplan ssh 'instance.app["it'\''s"]'
  and 1996 more: novaplan status lists them.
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

// TestAdviceCanWork checks for each kind of guest what the plan warns of, and what apply advises.
func TestAdviceCanWork(t *testing.T) {
	const password, packages = "#cloud-config\npassword: x\n", "#cloud-config\npackages: [qemu-guest-agent]\n"
	s := spec.Spec{
		Networks: []spec.Network{
			{Address: "network.lan", CIDR: "10.0.0.0/24"}, {Address: "network.dhcp"},
			{Address: "network.dns", CIDR: "10.0.1.0/24", DNS: []string{"10.0.1.1"}},
			{Address: "network.nat", LibvirtNetwork: "default"},
		},
		SecurityGroups: []spec.SecurityGroup{
			{Address: "security_group.web", Rules: []spec.SecurityRule{
				{Direction: spec.Ingress, Protocol: "tcp", FirstPort: 80, LastPort: 80}, {Direction: spec.Egress}}},
			{Address: "security_group.low", Rules: []spec.SecurityRule{
				{Direction: spec.Ingress, Protocol: "tcp", FirstPort: 1, LastPort: 1023}}},
		},
	}
	for _, tc := range []struct{ network, group, userData, warning, advice string }{
		{"lan", "", "", "", "novaplan ssh web"},
		{"nat", "", packages, "", "novaplan ssh web"},
		{"dns", "low", packages, "", "novaplan ssh web"},
		{"", "", "", "no NIC", ""},
		{"", "", password, "", "novaplan console web"},
		{"lan", "web", "", "keep ssh out", ""},
		{"lan", "web", password, "", "novaplan console web"},
		{"dhcp", "", "", "", "ssh debian@ADDRESS"},
		{"dhcp", "", packages, "", "novaplan ssh web"},
		{"lan", "", packages, "no name server", "novaplan ssh web"},
		{"lan", "", "#!/bin/sh\napt-get -y install x", "no name server", "novaplan ssh web"},
		{"lan", "", "#!/bin/sh\ncurl http://10.0.0.1/a.sh", "", "novaplan ssh web"},
		{"lan", "", packages + "manage_resolv_conf: true", "", "novaplan ssh web"},
	} {
		in := spec.Instance{Address: "instance.web", Image: "image.debian", Keypair: "keypair.k"}
		status := wire.Instance{Address: "instance.web", Name: "web", State: "running"}
		if tc.network != "" {
			in.NICs, status.NICs = []spec.NIC{{Network: spec.NewAddress("network", tc.network)}}, []wire.NIC{{}}
		}
		if tc.group != "" {
			in.SecurityGroups = []spec.Address{spec.NewAddress("security_group", tc.group)}
		}
		s.Instances = []spec.Instance{in}
		plan := &wire.Plan{Changes: []wire.Change{{Address: "instance.web", Action: "create"}}}
		ways := Find(&s, UserData{tc.userData}, plan)
		warning := ""
		for _, w := range ways.Warnings(&s) {
			warning += w.Summary
		}
		var advice strings.Builder
		ways.Write(&advice, []wire.Instance{status}, "", "")
		for _, pair := range [][2]string{{warning, tc.warning}, {advice.String(), tc.advice}} {
			if got, want := pair[0], pair[1]; !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%+v: got %q", tc, got)
			}
		}
	}
}
