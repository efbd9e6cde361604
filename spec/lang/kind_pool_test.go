package lang

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/stack"
)

const (
	testCephKey = "AQBcanaryAAAABAAAAAAAAAAAAAAAAAAAAAAAA=="
	rawPools    = `pool "c" {
  type = "rbd"
  ceph {
    pool     = "vms"
    monitors = ["mon1"]
    user     = "client.np"
    key      = "` + testCephKey + `"
    replicas = 3
  }
}
pool "l" {
  type         = "logical"
  volume_group = "vg0"
}
`
)

func TestCephIsReadAsCephWritesIt(t *testing.T) {
	for written, want := range map[string]string{
		`["a", "a", "10.0.0.1:6789/0"]`: "[a 10.0.0.1:6789]",
		`"a, b;c"`:                      "[a b c]",
		`["FD00:0::1", "[fd00::2]", "[fd00::3]:3300"]`:                             "[fd00::1 fd00::2 [fd00::3]:3300]",
		`"[v2:10.0.0.1:3300/0,v1:10.0.0.1:6789/0],[v1:[::1]:6789, v2:[::1]:3300]"`: "[10.0.0.1:3300 [::1]:3300]",
	} {
		s := mustLoad(t, oneFile(strings.Replace(rawPools, `["mon1"]`, written, 1)), Options{}).Spec
		if got := fmt.Sprint(s.Pools[0].Ceph.Monitors); got != want {
			t.Errorf("%s: got %s, want %s", written, got, want)
		}
	}
	for _, text := range []string{
		testCephKey + `\n`,
		`[client.admin]\n\tkey = AAAA\n[client.np]\r\n\tkey = ` + testCephKey + `\r\n\tcaps osd = \"pool=vms\"\n` +
			`[client.z]\nkey = AAAA`,
	} {
		p := mustLoad(t, oneFile(strings.Replace(rawPools, testCephKey, text, 1)), Options{}).Spec.Pools[0]
		if key, _ := p.Ceph.Key.Plain(); key != testCephKey || p.Ceph.User != "np" || !p.Shared || p.Path != "rbd:vms" {
			t.Errorf("%s: %+v has %+v and the key %q", text, p, p.Ceph, key)
		}
	}
}

func TestMistakesInPools(t *testing.T) {
	const group = `volume_group = "vg0"`
	for _, c := range [][3]string{
		{`"rbd"`, `"ceph"`, `write type = "rbd" with a ceph block`},
		{`"logical"`, `"LVM"`, `write type = "logical" with volume_group`},
		{`type = "rbd"`, "", `For rbd:vms, write type = "rbd"`},
		{`"rbd"`, "\"rbd\"\nshared = false", "can only be true"},
		{`"rbd"`, "\"rbd\"\npath = \"/srv\"", "Two places"},
		{`"vms"`, `"vms/a"`, "without a namespace"},
		{`"mon1"`, "", "from 1 to 16"},
		{"mon1", "mon1:0", "A monitor is"},
		{"mon1", "10.0.0.256", "A monitor is"},
		{"client.np", "np:conf=x", "user is a name"},
		{testCephKey, "/etc/cephkey", "neither a key"},
		{testCephKey, `[client.admin]\nkey = ` + testCephKey, "no key of client.np"},
		{"key ", "secret ", `"secret"`},
		{"= 3", "= 0", "between 1 and 10"},
		{group, "", "needs volume_group"},
		{group, `path = "/dev/vg0"`, "Instead of path"},
		{group, `path = "/srv"`, `write type = "dir"`},
		{"vg0", "vg0/lv", "as `vgs` lists it"},
		{"vg0", "mapper", "as `vgs` lists it"},
		{group, group + "\ncount = 2", "are both /dev/vg0"},
		{group, group + "\nshared = true", "needs leases"},
		{group, group + "\nimage_retention = \"2h\"", "No images are cached"},
		{group, group + "\n}\npool \"d\" {\nshared = true\npath = \"" + libvirtImageDir + `"`, "each host's own"},
		{group, group + "\n}\ninstance \"i\" {\nbackup {\ninterval = \"1h\"\npool = pool.c\n}", "Backups are files"},
	} {
		text := diagnosticsText(load(t, oneFile(strings.Replace(rawPools, c[0], c[1], 1)), Options{}))
		if !strings.Contains(text, c[2]) || strings.Contains(text, "canary") {
			t.Errorf("%s: want %q, and no key, in:\n%s", c[1], c[2], text)
		}
	}
}

func TestCheckRefusesPools(t *testing.T) {
	for want, edit := range map[string]func(ceph, group *spec.Pool){
		"needs a ceph block":  func(c, _ *spec.Pool) { c.Ceph = nil },
		"can only be true":    func(c, _ *spec.Pool) { c.Shared = false },
		"without a namespace": func(c, _ *spec.Pool) { c.Path = "rbd:vms:conf=x" },
		`"key" is required`:   func(c, _ *spec.Pool) { c.Ceph.Key = spec.Secret{} },
		"value of monitors":   func(c, _ *spec.Pool) { c.Ceph.Monitors = []string{"a;b"} },
		"value for pool":      func(c, g *spec.Pool) { g.Ceph = c.Ceph },
		"Wrong type of pool":  func(_, g *spec.Pool) { g.Type = "" },
		"as `vgs` lists it":   func(_, g *spec.Pool) { g.Path = "/dev/-a" },
	} {
		s := mustLoad(t, oneFile(rawPools), Options{}).Spec
		edit(&s.Pools[0], &s.Pools[1])
		if diags := Check(t.Context(), s, nil); !strings.Contains(diags.Error(), want) {
			t.Errorf("want %q, got %v", want, diags)
		}
	}
}

func TestPoolsAreShownWithoutTheirKey(t *testing.T) {
	show := func(s *spec.Spec) (text string) {
		hcltext.Write(s, "", func(line string) {
			if !strings.HasPrefix(line, "#") {
				text += line + "\n"
			}
		})
		return text
	}
	s := mustLoad(t, oneFile(rawPools), Options{}).Spec
	if stack.Catalog(s).Pools[0].Ceph != nil {
		t.Error("tenants get the ceph block")
	}
	again := mustLoad(t, oneFile(strings.Replace(show(s), "(sensitive)", "AAAA", 1)), Options{}).Spec
	if text := show(again); text != show(s) || again.Pools[0].Ceph.Replicas != 3 || again.Pools[1].Path != "/dev/vg0" {
		t.Errorf("got\n%s\nfrom\n%s", text, show(s))
	}
}
