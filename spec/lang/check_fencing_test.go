package lang

import (
	"strings"
	"testing"
)

func fenceWith(options string) string {
	return "fence {\n agent = \"fence_ipmilan\"\n options = { " + options + " }\n}\n"
}

func TestFenceMistakesAreErrorsOnceEnabled(t *testing.T) {
	for enabled, severity := range map[string]string{"true": "error ", "false": "warning "} {
		checkCases(t, func(s string) string {
			return "fencing {\n leases = \"/l\"\n enabled = " + enabled + "\n}\n" + inHost("uri = \"sim://b1\"\n"+s)
		}, []valueCase{
			{fenceWith(`ip = "a", lanplus = true, cipher = 3, password = "- a b", api_path = "/x"`), ""},
			{fenceWith(`plug = 1`) + fenceWith(`plug = 2`), ""},
			{fenceWith(`plug = 1`) + fenceWith(`plug = "1"`), severity + "twice in one level"},
			{fenceWith(`passwd-script = "a"`), severity + "would run a program"},
			{fenceWith(`debug_file = "a"`), severity + "write a file"},
			{fenceWith(`missing_as_off = true`), severity + "count as off"},
			{fenceWith(`action = "reboot"`), severity + "for novaplan to set"},
			{fenceWith(`password = "a\n"`), severity + "chomp()"},
			{fenceWith(`ip = "a b"`), severity + "one word"},
			{fenceWith(`username = "'-x'"`), severity + "one word"},
			{fenceWith(`"a=b" = "c"`), severity + "isn't the name of an option"},
			{`fence { agent = "/usr/sbin/fence_apc" }`, severity + "without a path"},
			{`fence { agent = "fence_dummy" }`, severity + "switches nothing off"},
			{`fence { agent = "fence_scsi" }`, severity + "its guests run on"},
			{strings.Repeat(fenceWith(""), 9), "error at most 8"},
		})
	}
}

func TestFencingBlock(t *testing.T) {
	checkCases(t, func(s string) string { return "fencing {\n" + s + "\n}" }, []valueCase{
		{`patience = "5s"`, "warning enabled = true"},
		{"enabled = true", "warning If host.a1 dies"},
		{"enabled = false\npatience = \"4s\"", "error between 5s and 1h"},
		{"enabled = false\nquiet_time = \"61m\"", "error between 1s and 1h"},
		{"enabled = false\nleases = \"sanlock\"", "error absolute path"},
	})
}

func TestHostsDontShareADevice(t *testing.T) {
	for plug, shared := range map[string]bool{"count.index": false, "1": true} {
		f, diags := load(t, map[string]string{"a.np.hcl": "fencing { enabled = true }\n" + inHost(
			"count = 2\nuri = \"qemu+ssh://h${count.index}/system\"\n"+fenceWith(`ip = "bmc${count.index}"`)+
				fenceWith("password = count.index, plug = "+plug))}, Options{})
		if !shared {
			if diags = append(diags, Check(t.Context(), f.Spec, nil)...); len(diags) > 0 {
				t.Fatal(diags)
			}
			f.Spec.Hosts[1].MoreFences = f.Spec.Hosts[0].MoreFences
			diags = Check(t.Context(), f.Spec, nil)
		}
		if len(diags) != 1 || !strings.Contains(diags[0].Detail, "host.b1[0] has this device too") ||
			shared && diags[0].Subject.Start.Line != 9 {
			t.Errorf("plug = %s: %v", plug, diags)
		}
	}
}

func TestRestoreNeedsABackupOffTheHost(t *testing.T) {
	checkCases(t, func(s string) string {
		return "pool \"local\" { path = \"/l\" }\npool \"nas\" {\n path = \"/n\"\n shared = true\n}\n" +
			inInstance("pool = pool.local\non_host_loss = \"restore\"\nbackup {\ninterval = \"24h\"\n"+s+"\n}")
	}, []valueCase{
		{"", "error a folder or a shared pool"}, {"pool = pool.local", "error lost with the host"},
		{"pool = pool.nas", ""}, {`folder = "/b"`, ""},
	})
}
